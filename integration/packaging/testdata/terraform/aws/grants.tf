# TestTerraform adds this file to the module.

locals {
  test_statements = jsondecode(aws_iam_role_policy.buckets.policy).Statement
  test_buckets    = concat(values(aws_s3_directory_bucket.express), aws_s3_bucket.standard, aws_s3_bucket.archive)

  # The ARNs of the resources that the output names.
  test_arns = merge(
    { "*" = "*" },
    { for b in local.test_buckets : b.bucket => b.arn },
    { for b in local.test_buckets : "${b.bucket}/*" => "${b.arn}/*" },
  )

  # A request passes the endpoint whose service is the prefix of the action, such as s3 in s3:GetObject.
  test_endpoint_ids = {
    for e in concat(values(aws_vpc_endpoint.created), values(data.aws_vpc_endpoint.existing)) :
    trimprefix(e.service_name, "com.amazonaws.${var.region}.") => e.id
  }

  test_allowed = flatten([
    for name, arn in local.test_arns : [
      for s in local.test_statements : formatlist("%s on %s", s.Action, name) if s.Effect == "Allow" && contains(s.Resource, arn)
    ]
  ])
  test_denied = flatten([
    for name, arn in local.test_arns : [
      for s in local.test_statements : [
        for action in s.Action : "${action} on ${name}"
        if s.Condition.StringNotEquals["aws:SourceVpce"] != lookup(local.test_endpoint_ids, split(":", action)[0], "none")
      ] if s.Effect == "Deny" && contains(s.Resource, arn)
    ]
  ])
}

output "grants" {
  description = "What the role may do from the brokers' subnets, as lines of the form ACTION on RESOURCE."
  value       = join("", formatlist("%s\n", setsubtract(local.test_allowed, local.test_denied)))
}
