# Creates one S3 Express One Zone bucket per availability zone, a least-privilege IAM role for the broker hosts, and a
# gateway VPC endpoint, which has no data transfer charge. Through a NAT gateway, the relay costs more than it saves.
#
#   terraform init && terraform apply -var vpc_id=vpc-… -var 'route_table_ids=["rtb-…"]'

terraform {
  required_version = ">= 1.5"
  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = ">= 5.40"
    }
  }
}

variable "region" {
  type    = string
  default = "us-east-1"
}

variable "name" {
  description = "Prefix for all resource names."
  type        = string
  default     = "walbridge"
}

variable "zones" {
  description = "AZ IDs of the brokers. Do not use AZ names, which differ between accounts."
  type        = list(string)
  default     = ["use1-az4", "use1-az5", "use1-az6"]
}

variable "vpc_id" {
  type = string
}

variable "route_table_ids" {
  description = "The route tables of all of the brokers' subnets."
  type        = list(string)
}

variable "require_gateway_endpoint" {
  description = "Deny bucket access that bypasses the gateway endpoint, such as through a NAT gateway. Untested on AWS."
  type        = bool
  default     = false
}

provider "aws" {
  region = var.region
}

resource "aws_s3_directory_bucket" "zone" {
  for_each = toset(var.zones)

  # A directory bucket's name must include its AZ ID.
  bucket          = "${var.name}--${each.key}--x-s3"
  data_redundancy = "SingleAvailabilityZone"
  type            = "Directory"

  location {
    name = each.key
    type = "AvailabilityZone"
  }
}

# S3 Express authorizes all object operations through CreateSession.
data "aws_iam_policy_document" "zones" {
  statement {
    sid       = "WalbridgeObjects"
    actions   = ["s3express:CreateSession"]
    resources = [for zone in aws_s3_directory_bucket.zone : zone.arn]

    condition {
      test     = "StringEquals"
      variable = "s3express:SessionMode"
      values   = ["ReadWrite"]
    }
  }

  # Required only by `walbridge doctor`.
  statement {
    sid       = "WalbridgeDoctor"
    actions   = ["s3express:GetLifecycleConfiguration"]
    resources = [for zone in aws_s3_directory_bucket.zone : zone.arn]
  }

  # Required only by `walbridge doctor`. These actions do not support resource-level permissions.
  statement {
    sid       = "WalbridgeDoctorRoute"
    actions   = ["ec2:DescribeRouteTables", "ec2:DescribeManagedPrefixLists"]
    resources = ["*"]
  }

  dynamic "statement" {
    for_each = var.require_gateway_endpoint ? [1] : []

    content {
      sid       = "WalbridgeRequireExpressEndpoint"
      effect    = "Deny"
      actions   = ["s3express:CreateSession"]
      resources = [for zone in aws_s3_directory_bucket.zone : zone.arn]

      condition {
        test     = "StringNotEquals"
        variable = "aws:SourceVpce"
        values   = [aws_vpc_endpoint.express.id]
      }
    }
  }
}

data "aws_iam_policy_document" "host" {
  statement {
    actions = ["sts:AssumeRole"]

    principals {
      type        = "Service"
      identifiers = ["ec2.amazonaws.com"]
    }
  }
}

resource "aws_iam_role" "broker" {
  name               = "${var.name}-broker"
  assume_role_policy = data.aws_iam_policy_document.host.json
}

resource "aws_iam_role_policy" "zones" {
  name   = "zones"
  role   = aws_iam_role.broker.id
  policy = data.aws_iam_policy_document.zones.json
}

resource "aws_iam_instance_profile" "broker" {
  name = aws_iam_role.broker.name
  role = aws_iam_role.broker.name
}

resource "aws_vpc_endpoint" "express" {
  vpc_id            = var.vpc_id
  service_name      = "com.amazonaws.${var.region}.s3express"
  vpc_endpoint_type = "Gateway"
  route_table_ids   = var.route_table_ids
}

output "instance_profile" {
  description = "Instance profile to attach to the broker hosts."
  value       = aws_iam_instance_profile.broker.name
}

data "aws_availability_zone" "zone" {
  for_each = toset(var.zones)
  zone_id  = each.key
}

output "zones" {
  description = "A complete walbridge.yaml for brokers whose broker.rack is their AZ's name or ID."
  value = join("", concat(["zones:\n"], [
    for id, zone in aws_s3_directory_bucket.zone :
    "  - {name: ${data.aws_availability_zone.zone[id].name}, url: \"s3://${zone.bucket}?region=${var.region}\"}\n"
  ]))
}

data "aws_subnets" "all" {
  filter {
    name   = "vpc-id"
    values = [var.vpc_id]
  }
}

data "aws_subnet" "each" {
  for_each = toset(data.aws_subnets.all.ids)
  id       = each.key
}

output "subnets" {
  description = "The value of walbridge.subnets for brokers whose broker.rack is their AZ's name."
  value       = join(",", [for s in data.aws_subnet.each : "${s.cidr_block}=${s.availability_zone}" if s.cidr_block != ""])
}

output "subnets_by_zone_id" {
  description = "The same, for brokers whose broker.rack is their AZ's ID."
  value       = join(",", [for s in data.aws_subnet.each : "${s.cidr_block}=${s.availability_zone_id}" if s.cidr_block != ""])
}
