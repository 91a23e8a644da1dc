# A gateway VPC endpoint adds a route for one service to some route tables. S3 Express and S3 Standard are different
# services, so the endpoint that many VPCs already have for S3 does not cover S3 Express.

locals {
  endpoint_service = "com.amazonaws.${var.region}.${local.uses_express ? "s3express" : "s3"}"
  vpc_ids          = distinct([for subnet in data.aws_subnet.broker : subnet.vpc_id])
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
  name = local.endpoint_service

  # This lookup fails in a region without S3 Express.
  lifecycle {
    precondition {
      condition     = local.has_enough_express_zones || !local.uses_express
      error_message = <<-EOT
        The backup needs S3 Express in two of the brokers' AZs (${join(", ", keys(local.zone_name_by_id))}), and the relay in one.
        Check express_zone_ids, set relay_only if you do not use the backup, or set storage to "standard".
      EOT
    }
  }
}

data "aws_route_tables" "with_endpoint" {
  vpc_id = data.aws_vpc.brokers.id

  filter {
    name   = "route.destination-prefix-list-id"
    values = [data.aws_ec2_managed_prefix_list.service.id]
  }
}

# A route table can have only one endpoint per service. If the brokers' route tables already have an endpoint, the module
# must therefore use that endpoint instead of creating its own. This resource remembers what the first apply found.
# Otherwise the second apply would find the module's own endpoint, and destroy it as unnecessary.
resource "terraform_data" "found_endpoint" {
  input            = length(setintersection(local.route_table_ids, data.aws_route_tables.with_endpoint.ids)) > 0
  triggers_replace = [data.aws_vpc.brokers.id, local.endpoint_service]

  lifecycle {
    ignore_changes = [input]
  }
}

locals {
  uses_existing_endpoint = var.gateway_endpoint_id != null || terraform_data.found_endpoint.input
  endpoint_id            = one(concat(data.aws_vpc_endpoint.existing[*].id, aws_vpc_endpoint.created[*].id))
}

data "aws_vpc_endpoint" "existing" {
  count = local.uses_existing_endpoint ? 1 : 0

  id           = var.gateway_endpoint_id
  vpc_id       = data.aws_vpc.brokers.id
  service_name = local.endpoint_service

  filter {
    name   = "vpc-endpoint-type"
    values = ["Gateway"]
  }
}

resource "aws_vpc_endpoint" "created" {
  count = local.uses_existing_endpoint ? 0 : 1

  vpc_id            = data.aws_vpc.brokers.id
  service_name      = local.endpoint_service
  vpc_endpoint_type = "Gateway"
  route_table_ids   = local.route_table_ids
  tags              = { Name = var.name }
}

locals {
  served_route_table_ids   = local.uses_existing_endpoint ? data.aws_vpc_endpoint.existing[0].route_table_ids : local.route_table_ids
  unserved_route_table_ids = setsubtract(local.route_table_ids, local.served_route_table_ids)
}

output "gateway_endpoint_id" {
  description = "The gateway endpoint through which the brokers reach the buckets."
  value       = local.endpoint_id

  # The module does not add route tables to an existing endpoint, because the endpoint's owner might remove them again.
  precondition {
    condition     = length(local.unserved_route_table_ids) == 0
    error_message = <<-EOT
      The VPC's existing gateway endpoint for ${local.endpoint_service} does not serve all of the brokers' subnets.
      Associate it with these route tables, and apply again: ${join(", ", local.unserved_route_table_ids)}.
    EOT
  }
}
