# TestTerraform also checks the outputs `zones` and `grants` of every plan.

mock_provider "aws" {
  override_during = plan

  mock_data "aws_caller_identity" {
    defaults = { account_id = "111122223333" }
  }
  mock_data "aws_vpc" {
    defaults = { main_route_table_id = "rtb-main" }
  }
  mock_data "aws_route_tables" {
    defaults = { ids = [] }
  }
  mock_data "aws_vpc_endpoint" {
    defaults = { id = "vpce-existing", route_table_ids = ["rtb-main", "rtb-other"] }
  }
  mock_data "aws_eks_cluster" {
    defaults = { identity = [{ oidc = [{ issuer = "https://oidc.example.com/id/1" }] }] }
  }
  mock_data "aws_iam_openid_connect_provider" {
    defaults = { arn = "arn:aws:iam::111122223333:oidc-provider/oidc.example.com/id/1" }
  }
  mock_resource "aws_iam_role" {
    defaults = { arn = "arn:aws:iam::111122223333:role/broker" }
  }
  mock_resource "aws_s3_directory_bucket" {
    defaults = { arn = "arn:aws:s3express:us-east-1:111122223333:bucket/express" }
  }
  mock_resource "aws_s3_bucket" {
    defaults = { arn = "arn:aws:s3:::standard" }
  }
}

# Resources of one type get different IDs, so that a policy cannot name the wrong one unnoticed.
override_resource {
  target          = aws_s3_bucket.archive
  override_during = plan
  values          = { arn = "arn:aws:s3:::archive" }
}
override_resource {
  target          = aws_s3_directory_bucket.express["use1-az5"]
  override_during = plan
  values          = { arn = "arn:aws:s3express:us-east-1:111122223333:bucket/express-az5" }
}
override_resource {
  target          = aws_vpc_endpoint.created["s3"]
  override_during = plan
  values          = { id = "vpce-s3" }
}
override_resource {
  target          = aws_vpc_endpoint.created["s3express"]
  override_during = plan
  values          = { id = "vpce-s3express" }
}

# Each subnet is named after the ID of its AZ. As in a real account, the AZ names are in another order than the IDs.
override_data {
  target = data.aws_subnet.broker["subnet-use1-az4"]
  values = { vpc_id = "vpc-1", availability_zone_id = "use1-az4", availability_zone = "us-east-1c" }
}
override_data {
  target = data.aws_subnet.broker["subnet-use1-az5"]
  values = { vpc_id = "vpc-1", availability_zone_id = "use1-az5", availability_zone = "us-east-1f" }
}
override_data {
  target = data.aws_subnet.broker["subnet-use1-az6"]
  values = { vpc_id = "vpc-1", availability_zone_id = "use1-az6", availability_zone = "us-east-1a" }
}
override_data {
  target = data.aws_subnet.broker["subnet-euw1-az1"]
  values = { vpc_id = "vpc-1", availability_zone_id = "euw1-az1", availability_zone = "eu-west-1b" }
}
override_data {
  target = data.aws_subnet.broker["subnet-euw1-az2"]
  values = { vpc_id = "vpc-1", availability_zone_id = "euw1-az2", availability_zone = "eu-west-1c" }
}
override_data {
  target = data.aws_subnet.broker["subnet-euw1-az3"]
  values = { vpc_id = "vpc-1", availability_zone_id = "euw1-az3", availability_zone = "eu-west-1a" }
}
override_data {
  target = data.aws_subnet.broker["subnet-euw3-az1"]
  values = { vpc_id = "vpc-1", availability_zone_id = "euw3-az1", availability_zone = "eu-west-3a" }
}
override_data {
  target = data.aws_subnet.broker["subnet-euw3-az2"]
  values = { vpc_id = "vpc-1", availability_zone_id = "euw3-az2", availability_zone = "eu-west-3b" }
}
override_data {
  target = data.aws_subnet.broker["subnet-euw3-az3"]
  values = { vpc_id = "vpc-1", availability_zone_id = "euw3-az3", availability_zone = "eu-west-3c" }
}
override_data {
  target = data.aws_subnet.broker["subnet-apne1-az1"]
  values = { vpc_id = "vpc-1", availability_zone_id = "apne1-az1", availability_zone = "ap-northeast-1c" }
}
override_data {
  target = data.aws_subnet.broker["subnet-apne1-az4"]
  values = { vpc_id = "vpc-1", availability_zone_id = "apne1-az4", availability_zone = "ap-northeast-1a" }
}

# This subnet has its own route table. All others use the main one.
override_data {
  target = data.aws_route_tables.of_subnet["subnet-use1-az4"]
  values = { ids = ["rtb-az4"] }
}

variables {
  region     = "us-east-1"
  storage    = "express"
  subnet_ids = ["subnet-use1-az4", "subnet-use1-az5", "subnet-use1-az6"]
}

run "three_express_zones_on_ec2" {
  command = plan
  assert {
    condition     = output.zones == <<-EOT
      zones:
        - {name: us-east-1a, url: "s3://walbridge-111122223333--use1-az6--x-s3?region=us-east-1"}
        - {name: us-east-1c, url: "s3://walbridge-111122223333--use1-az4--x-s3?region=us-east-1"}
        - {name: us-east-1f, url: "s3://walbridge-111122223333--use1-az5--x-s3?region=us-east-1"}
      archive: "s3://walbridge-111122223333-us-east-1-archive?region=us-east-1"
    EOT
    error_message = "Each bucket must have the name of its AZ in this account."
  }
  assert {
    condition     = values(aws_vpc_endpoint.created)[*].service_name == ["com.amazonaws.us-east-1.s3", "com.amazonaws.us-east-1.s3express"]
    error_message = "The archive and the S3 Express buckets each need an endpoint."
  }
  assert {
    condition     = alltrue([for e in aws_vpc_endpoint.created : e.route_table_ids == toset(["rtb-az4", "rtb-main"])])
    error_message = "Each endpoint must serve every subnet."
  }
  assert {
    condition     = one([for s in jsondecode(aws_iam_role_policy.buckets.policy).Statement : s if s.Sid == "WalbridgeRequireEndpointS3"]).Resource == ["arn:aws:s3:::archive", "arn:aws:s3:::archive/*"]
    error_message = "The archive and its objects must be denied outside the endpoint."
  }
  assert {
    condition     = one([for s in jsondecode(aws_iam_role_policy.buckets.policy).Statement : s if s.Sid == "WalbridgeRequireEndpointS3express"]).Action == ["s3express:CreateSession"]
    error_message = "Sessions must be denied outside the endpoint."
  }
  assert {
    condition     = one(jsondecode(aws_iam_role.broker.assume_role_policy).Statement).Principal.Service == "ec2.amazonaws.com" && output.instance_profile != null
    error_message = "EC2 must be able to assume the role."
  }
}

run "three_express_zones_on_eks" {
  command = plan
  variables {
    eks = { cluster = "prod", namespace = "streaming", service_account = "kafka" }
  }
  assert {
    condition     = one(jsondecode(aws_iam_role.broker.assume_role_policy).Statement).Principal.Service == "pods.eks.amazonaws.com" && output.instance_profile == null
    error_message = "Only EKS must be able to assume the role."
  }
  assert {
    condition     = aws_eks_pod_identity_association.broker[0].service_account == "kafka"
    error_message = "The service account must get the role."
  }
}

run "two_express_zones_on_ec2" {
  command = plan
  variables {
    region           = "eu-west-1"
    express_zone_ids = ["euw1-az1", "euw1-az3"]
    subnet_ids       = ["subnet-euw1-az1", "subnet-euw1-az2", "subnet-euw1-az3"]
  }
  assert {
    condition     = keys(aws_s3_directory_bucket.express) == ["euw1-az1", "euw1-az3"]
    error_message = "An AZ without S3 Express must get no bucket."
  }
}

run "two_express_zones_on_eks" {
  command = plan
  variables {
    region           = "eu-west-1"
    express_zone_ids = ["euw1-az1", "euw1-az3"]
    subnet_ids       = ["subnet-euw1-az1", "subnet-euw1-az2", "subnet-euw1-az3"]
    eks              = { cluster = "prod", namespace = "streaming", service_account = "kafka", credentials = "irsa" }
  }
  assert {
    condition     = one(jsondecode(aws_iam_role.broker.assume_role_policy).Statement).Condition.StringEquals["oidc.example.com/id/1:sub"] == "system:serviceaccount:streaming:kafka"
    error_message = "Only the service account must be able to assume the role."
  }
  assert {
    condition     = length(aws_eks_pod_identity_association.broker) == 0
    error_message = "IRSA needs no association."
  }
}

run "no_express_zone_on_ec2" {
  command = plan
  variables {
    region     = "eu-west-3"
    storage    = "standard"
    subnet_ids = ["subnet-euw3-az1", "subnet-euw3-az2", "subnet-euw3-az3"]
  }
  assert {
    condition     = output.zones == <<-EOT
      zones:
        - {name: eu-west-3, url: "s3://walbridge-111122223333-eu-west-3?region=eu-west-3"}
      archive: "s3://walbridge-111122223333-eu-west-3-archive?region=eu-west-3"
    EOT
    error_message = "There must be one S3 Standard bucket besides the archive."
  }
  assert {
    condition     = one(values(aws_vpc_endpoint.created)).service_name == "com.amazonaws.eu-west-3.s3"
    error_message = "The endpoint must be for S3 Standard."
  }
  assert {
    condition     = one([for s in jsondecode(aws_iam_role_policy.buckets.policy).Statement : s if s.Effect == "Deny"]).Resource == ["arn:aws:s3:::standard", "arn:aws:s3:::archive", "arn:aws:s3:::standard/*", "arn:aws:s3:::archive/*"]
    error_message = "The buckets and their objects must be denied outside the endpoint."
  }
}

run "no_express_zone_on_eks" {
  command = plan
  variables {
    region     = "eu-west-3"
    storage    = "standard"
    subnet_ids = ["subnet-euw3-az1", "subnet-euw3-az2", "subnet-euw3-az3"]
    eks        = { cluster = "prod", namespace = "streaming", service_account = "kafka" }
  }
  assert {
    condition     = length(aws_s3_bucket.standard) == 1 && length(aws_eks_pod_identity_association.broker) == 1
    error_message = "The service account must get S3 Standard."
  }
}

run "relay_only" {
  command = plan
  variables {
    express_zone_ids = ["use1-az4"]
    relay_only       = true
  }
  assert {
    condition     = keys(aws_s3_directory_bucket.express) == ["use1-az4"]
    error_message = "One S3 Express bucket is enough for the relay."
  }
  assert {
    condition     = length(aws_s3_bucket.archive) == 0 && keys(aws_vpc_endpoint.created) == ["s3express"]
    error_message = "The relay needs no archive, and must not reroute the traffic to S3 Standard."
  }
}

run "standard_on_request" {
  command = plan
  variables {
    storage                  = "standard"
    require_gateway_endpoint = false
  }
  assert {
    condition     = length(aws_s3_directory_bucket.express) == 0 && one([for s in jsondecode(aws_iam_role_policy.buckets.policy).Statement : s if s.Effect == "Deny"]) == null
    error_message = "Both variables must take effect."
  }
}

run "longest_name" {
  command = plan
  variables {
    region     = "ap-northeast-1"
    subnet_ids = ["subnet-apne1-az1", "subnet-apne1-az4"]
    name       = "a23456789-123456789-1234567"
  }
  assert {
    condition     = alltrue([for b in concat(values(aws_s3_directory_bucket.express), aws_s3_bucket.archive) : length(b.bucket) <= 63])
    error_message = "A bucket's name has at most 63 characters."
  }
}

# This is the usual case: the VPC has an endpoint for S3 Standard, but none for S3 Express.
run "existing_endpoint" {
  command = plan
  variables {
    subnet_ids = ["subnet-use1-az5", "subnet-use1-az6"]
  }
  override_data {
    target = data.aws_route_tables.with_endpoint["s3"]
    values = { ids = ["rtb-main"] }
  }
  assert {
    condition     = keys(aws_vpc_endpoint.created) == ["s3express"]
    error_message = "A second endpoint for S3 Standard would conflict with the existing one."
  }
  assert {
    condition     = one([for s in jsondecode(aws_iam_role_policy.buckets.policy).Statement : s if s.Sid == "WalbridgeRequireEndpointS3"]).Condition.StringNotEquals["aws:SourceVpce"] == "vpce-existing"
    error_message = "The existing endpoint must be required."
  }
}

run "named_endpoint" {
  command = plan
  variables {
    subnet_ids           = ["subnet-use1-az5", "subnet-use1-az6"]
    gateway_endpoint_ids = { s3express = "vpce-named" }
  }
  assert {
    condition     = output.gateway_endpoint_ids == { s3 = "vpce-s3", s3express = "vpce-named" }
    error_message = "The named endpoint must be used, and only for its service."
  }
}

run "reject_endpoint_that_misses_a_subnet" {
  command = plan
  override_data {
    target = data.aws_route_tables.with_endpoint["s3"]
    values = { ids = ["rtb-main"] }
  }
  expect_failures = [output.gateway_endpoint_ids]
}

run "reject_one_express_zone_for_the_backup" {
  command = plan
  variables {
    express_zone_ids = ["use1-az4"]
  }
  expect_failures = [data.aws_ec2_managed_prefix_list.service]
}

run "reject_two_vpcs" {
  command = plan
  variables {
    subnet_ids = ["subnet-use1-az4", "subnet-elsewhere"]
  }
  override_data {
    target = data.aws_subnet.broker["subnet-elsewhere"]
    values = { vpc_id = "vpc-2", availability_zone_id = "use1-az5", availability_zone = "us-east-1f" }
  }
  expect_failures = [data.aws_vpc.brokers]
}

run "reject_invalid_variables" {
  command = plan
  variables {
    subnet_ids       = ["10.0.0.0/20"]
    name             = "a23456789-123456789-12345678"
    storage          = "glacier"
    express_zone_ids = ["us-east-1a"]
    eks              = { cluster = "prod", namespace = "streaming", service_account = "kafka", credentials = "keys" }

    gateway_endpoint_ids = { express = "vpce-named" }
  }
  expect_failures = [var.subnet_ids, var.name, var.storage, var.express_zone_ids, var.eks, var.gateway_endpoint_ids]
}

# The remaining runs share the state that this run creates. Mocks with override_during = plan cannot be applied, so it
# applies only the resource that remembers whether there was an endpoint.
run "first_apply" {
  command = apply
  plan_options {
    target = [terraform_data.found_endpoint]
  }
  variables {
    region     = "eu-west-3"
    storage    = "standard"
    subnet_ids = ["subnet-euw3-az1", "subnet-euw3-az2", "subnet-euw3-az3"]
  }
}

run "second_apply_keeps_its_own_endpoint" {
  command = plan
  variables {
    region     = "eu-west-3"
    storage    = "standard"
    subnet_ids = ["subnet-euw3-az1", "subnet-euw3-az2", "subnet-euw3-az3"]
  }
  override_data {
    target = data.aws_route_tables.with_endpoint["s3"]
    values = { ids = ["rtb-main"] }
  }
  assert {
    condition     = length(aws_vpc_endpoint.created) == 1
    error_message = "The module must not take its own endpoint for an existing one."
  }
}

run "change_of_storage_looks_for_an_endpoint_again" {
  command = plan
  variables {
    region     = "eu-west-3"
    subnet_ids = ["subnet-euw3-az1", "subnet-euw3-az2", "subnet-euw3-az3"]
  }
  override_data {
    target = data.aws_route_tables.with_endpoint
    values = { ids = ["rtb-main"] }
  }
  assert {
    condition     = keys(aws_vpc_endpoint.created) == ["s3"]
    error_message = "S3 Express already has an endpoint, and the archive still needs the module's own."
  }
}
