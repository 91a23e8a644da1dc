# Creates what the relay and the backup need on AWS, for the brokers in the given subnets:
#
#   main.tf      the buckets: one S3 Express One Zone bucket per AZ or one S3 Standard bucket, and the backup's archive
#   endpoint.tf  the gateway VPC endpoints, through which the brokers reach the buckets without a per-GB charge
#   role.tf      a least-privilege IAM role for EC2 instances or for an EKS service account
#
# This module has been planned against mocks, but never applied. docs/guides/aws.md explains how to use it.
#
#   terraform init
#   terraform apply -var region=us-east-1 -var storage=express -var 'subnet_ids=["subnet-…","subnet-…","subnet-…"]'

terraform {
  required_version = ">= 1.5"
  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = ">= 5.40"
    }
  }
}

provider "aws" {
  region = var.region
}

data "aws_caller_identity" "current" {}

data "aws_subnet" "broker" {
  for_each = var.subnet_ids
  id       = each.key
}

locals {
  # An AZ has an ID, such as use1-az4, and a name, such as us-east-1a. The ID is the same in every account, but the
  # name is not. This map has the name in the current account for the ID of each of the brokers' AZs.
  zone_name_by_id = merge([
    for subnet in data.aws_subnet.broker : { (subnet.availability_zone_id) = subnet.availability_zone }
  ]...)

  uses_express  = var.storage == "express"
  has_archive   = !var.relay_only
  uses_standard = var.storage == "standard" || local.has_archive

  broker_zones_with_express = toset([
    for id in keys(local.zone_name_by_id) : id if length(var.express_zone_ids) == 0 || contains(var.express_zone_ids, id)
  ])

  # An S3 Express bucket is lost with its AZ, so a single one would not be a safe place for the backup.
  has_enough_express_zones = length(local.broker_zones_with_express) >= (var.relay_only ? 1 : 2)

  # All accounts share one namespace for buckets, so the names include the account ID.
  bucket_prefix = "${var.name}-${data.aws_caller_identity.current.account_id}"
}

resource "aws_s3_directory_bucket" "express" {
  for_each = local.uses_express ? local.broker_zones_with_express : toset([])

  # S3 requires this suffix in the name of a directory bucket, which is the kind of bucket that S3 Express uses.
  bucket          = "${local.bucket_prefix}--${each.key}--x-s3"
  data_redundancy = "SingleAvailabilityZone"
  type            = "Directory"

  location {
    name = each.key
    type = "AvailabilityZone"
  }
}

# A new bucket has the settings that Walbridge needs: it is private, it has no versioning and no lifecycle rules, and it
# is encrypted with SSE-S3, which is free. Terraform refuses to destroy any of the buckets while it holds objects.
resource "aws_s3_bucket" "standard" {
  count = local.uses_express ? 0 : 1

  bucket = "${local.bucket_prefix}-${var.region}"
}

# The daemons move the backup to this S3 Standard bucket after an hour. It then has the only copy.
resource "aws_s3_bucket" "archive" {
  count = local.has_archive ? 1 : 0

  bucket = "${local.bucket_prefix}-${var.region}-archive"
}

locals {
  standard_buckets = concat(aws_s3_bucket.standard, aws_s3_bucket.archive)
}
