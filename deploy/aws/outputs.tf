locals {
  # The daemon prefers the bucket whose zone name or AZ ID equals broker.rack, so these names suit both kinds of rack.
  bucket_by_zone_name = merge(
    { for id, express in aws_s3_directory_bucket.express : local.zone_name_by_id[id] => express.bucket },
    { for standard in aws_s3_bucket.standard : var.region => standard.bucket },
  )

  zone_lines = [
    for name, bucket in local.bucket_by_zone_name : "  - {name: ${name}, url: \"s3://${bucket}?region=${var.region}\"}\n"
  ]
  archive_lines = [for archive in aws_s3_bucket.archive : "archive: \"s3://${archive.bucket}?region=${var.region}\"\n"]
}

output "zones" {
  description = "A complete walbridge.yaml, which is the same for all brokers."
  value       = join("", ["zones:\n"], local.zone_lines, local.archive_lines)
}

output "instance_profile" {
  description = "The instance profile to attach to the brokers' EC2 instances. There is none for EKS."
  value       = one(aws_iam_instance_profile.broker[*].name)
}

output "role_arn" {
  description = "The daemons' role. With IRSA, put it in the annotation eks.amazonaws.com/role-arn of the service account."
  value       = aws_iam_role.broker.arn
}
