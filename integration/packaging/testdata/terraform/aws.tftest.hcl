mock_provider "aws" {
  mock_data "aws_iam_policy_document" {
    defaults = { json = "{}" }
  }
  mock_data "aws_subnets" {
    defaults = { ids = ["subnet-1"] }
  }
  mock_data "aws_subnet" {
    defaults = { cidr_block = "10.0.0.0/20", availability_zone = "us-east-1a" }
  }
}

override_data {
  target = data.aws_availability_zone.zone["use1-az4"]
  values = { name = "us-east-1a" }
}

override_data {
  target = data.aws_availability_zone.zone["use1-az5"]
  values = { name = "us-east-1b" }
}

override_data {
  target = data.aws_availability_zone.zone["use1-az6"]
  values = { name = "us-east-1c" }
}

run "plan" {
  command = plan
  variables {
    vpc_id                   = "vpc-1"
    route_table_ids          = ["rtb-1"]
    require_gateway_endpoint = true
  }
  assert {
    condition     = output.subnets == "10.0.0.0/20=us-east-1a"
    error_message = "The output must have the form of walbridge.subnets."
  }
}
