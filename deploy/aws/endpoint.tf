# A gateway VPC endpoint adds a route for one service to some route tables. S3 Express and S3 Standard are different
# services, so the endpoint that many VPCs already have for S3 does not cover S3 Express.

locals {
  # Each of these services needs an endpoint. The keys are "s3express" and "s3", and the values are their full names.
  services = merge(
    local.uses_express ? { s3express = "com.amazonaws.${var.region}.s3express" } : {},
    local.uses_standard ? { s3 = "com.amazonaws.${var.region}.s3" } : {},
  )

  vpc_ids = distinct([for subnet in data.aws_subnet.broker : subnet.vpc_id])
}

data "aws_vpc" "brokers" {
  id = local.vpc_ids[0]

  lifecycle {
    precondition {
      condition     = length(local.vpc_ids) == 1
      error_message = "The subnets must be in one VPC, but they are in ${join(" and ", local.vpc_ids)}."
    }
  }
}

data "aws_route_tables" "of_subnet" {
  for_each = var.subnet_ids

  filter {
    name   = "association.subnet-id"
    values = [each.key]
  }
}

locals {
  # A subnet that is not associated with a route table uses the VPC's main route table.
  route_table_ids = toset([
    for tables in data.aws_route_tables.of_subnet :
    length(tables.ids) > 0 ? tables.ids[0] : data.aws_vpc.brokers.main_route_table_id
  ])
}

# The destination of an endpoint's route is a prefix list, which holds the IP addresses of the service.
data "aws_ec2_managed_prefix_list" "service" {
  for_each = local.services

  name = each.value

  # This lookup fails in a region without S3 Express.
  lifecycle {
    precondition {
      condition     = local.has_enough_express_zones || each.key != "s3express"
      error_message = <<-EOT
        The backup needs S3 Express in two of the brokers' AZs (${join(", ", keys(local.zone_name_by_id))}), and the relay in one.
        Check express_zone_ids, set relay_only if you do not use the backup, or set storage to "standard".
      EOT
    }
  }
}

data "aws_route_tables" "with_endpoint" {
  for_each = local.services

  vpc_id = data.aws_vpc.brokers.id

  filter {
    name   = "route.destination-prefix-list-id"
    values = [data.aws_ec2_managed_prefix_list.service[each.key].id]
  }
}

# A route table can have only one endpoint per service. If the brokers' route tables already have an endpoint, the module
# must therefore use that endpoint instead of creating its own. This resource remembers what the first apply found.
# Otherwise the second apply would find the module's own endpoint, and destroy it as unnecessary.
resource "terraform_data" "found_endpoint" {
  for_each = local.services

  input            = length(setintersection(local.route_table_ids, data.aws_route_tables.with_endpoint[each.key].ids)) > 0
  triggers_replace = [data.aws_vpc.brokers.id, each.value]

  lifecycle {
    ignore_changes = [input]
  }
}

locals {
  services_with_endpoint = toset([
    for service, found in terraform_data.found_endpoint : service if found.input || contains(keys(var.gateway_endpoint_ids), service)
  ])
}

data "aws_vpc_endpoint" "existing" {
  for_each = local.services_with_endpoint

  id           = lookup(var.gateway_endpoint_ids, each.key, null)
  vpc_id       = data.aws_vpc.brokers.id
  service_name = local.services[each.key]

  filter {
    name   = "vpc-endpoint-type"
    values = ["Gateway"]
  }
}

resource "aws_vpc_endpoint" "created" {
  for_each = setsubtract(keys(local.services), local.services_with_endpoint)

  vpc_id            = data.aws_vpc.brokers.id
  service_name      = local.services[each.key]
  vpc_endpoint_type = "Gateway"
  route_table_ids   = local.route_table_ids
  tags              = { Name = "${var.name}-${each.key}" }
}

locals {
  endpoint_ids = { for service, endpoint in merge(data.aws_vpc_endpoint.existing, aws_vpc_endpoint.created) : service => endpoint.id }

  missing_associations = flatten([
    for endpoint in data.aws_vpc_endpoint.existing : [
      for table in setsubtract(local.route_table_ids, endpoint.route_table_ids) : "${endpoint.id} with ${table}"
    ]
  ])
}

output "gateway_endpoint_ids" {
  description = "The gateway endpoints through which the brokers reach the buckets, by service."
  value       = local.endpoint_ids

  # The module does not add route tables to an existing endpoint, because the endpoint's owner might remove them again.
  precondition {
    condition     = length(local.missing_associations) == 0
    error_message = <<-EOT
      An existing gateway endpoint of the VPC does not serve all of the brokers' subnets.
      Associate ${join(", ", local.missing_associations)}, and apply again.
    EOT
  }
}
