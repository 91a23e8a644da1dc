# TestTerraform adds this file to the module.

output "grants" {
  description = "What the service account may do, as lines of the form PERMISSION on BUCKET."
  value = join("", flatten([
    for binding in google_storage_bucket_iam_member.daemon :
    formatlist("%s on %s\n", google_project_iam_custom_role.daemon.permissions, binding.bucket)
    if binding.member == google_service_account.daemon.member && binding.role == google_project_iam_custom_role.daemon.id
  ]))
}
