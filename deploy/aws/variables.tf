variable "region" {
  description = "The region of the Kafka cluster, such as us-east-1."
  type        = string

  validation {
    condition     = can(regex("^[a-z]+(-[a-z]+)+-[0-9]+$", var.region))
    error_message = "The region must be a name such as us-east-1, without the letter of an AZ."
  }
}

variable "subnet_ids" {
  description = "Every subnet that has brokers. On EKS, list the subnets of the brokers' nodes and of their pods."
  type        = set(string)

  validation {
    condition     = length(var.subnet_ids) > 0 && alltrue([for id in var.subnet_ids : startswith(id, "subnet-")])
    error_message = "List at least one subnet by its ID, as in [\"subnet-0123456789abcdef0\"]."
  }
}

variable "name" {
  description = "The prefix of the names of the buckets and the role. Give each Kafka cluster in a region its own."
  type        = string
  default     = "walbridge"

  # A bucket's name has at most 63 characters. The longest suffix, "-111122223333-ap-northeast-1-archive", takes 36 of them.
  validation {
    condition     = can(regex("^[a-z0-9]+(-[a-z0-9]+)*$", var.name)) && length(var.name) <= 27
    error_message = "The name must consist of at most 27 lowercase letters and digits, with single hyphens between them."
  }
}

variable "storage" {
  description = <<-EOT
    The kind of bucket. "express" creates an S3 Express One Zone bucket in each of the brokers' AZs, and "standard" creates
    one S3 Standard bucket. https://docs.aws.amazon.com/AmazonS3/latest/userguide/s3-express-Endpoints.html lists the AZs
    that offer S3 Express.
  EOT
  type        = string

  validation {
    condition     = contains(["express", "standard"], var.storage)
    error_message = "The storage must be express or standard."
  }
}

variable "express_zone_ids" {
  description = "The IDs of the AZs that offer S3 Express One Zone. Set this if only some of the brokers' AZs do."
  type        = set(string)
  default     = []

  validation {
    condition     = alltrue([for id in var.express_zone_ids : can(regex("^[a-z]+[0-9]+-az[0-9]+$", id))])
    error_message = "List AZ IDs such as use1-az4, not AZ names such as us-east-1a."
  }
}

variable "relay_only" {
  description = "Set this if you do not use the backup. The module then creates no archive, and accepts a single S3 Express bucket."
  type        = bool
  default     = false
}

variable "gateway_endpoint_ids" {
  description = <<-EOT
    The existing gateway endpoints of the brokers' route tables, by service, as in {s3 = "vpce-…"}. Set an entry only if the
    VPC has several endpoints for that service.
  EOT
  type        = map(string)
  default     = {}

  validation {
    condition     = length(setsubtract(keys(var.gateway_endpoint_ids), ["s3", "s3express"])) == 0
    error_message = "The services are s3 and s3express."
  }
}

variable "require_gateway_endpoint" {
  description = "Deny the role's requests that bypass the gateway endpoints. Through a NAT gateway, the relay costs more than it saves."
  type        = bool
  default     = true
}

variable "eks" {
  description = <<-EOT
    The service account of the brokers' pods, if the brokers run on EKS. The role is then for that service account
    instead of for EC2 instances. The credentials come from EKS Pod Identity ("pod-identity"), or from IAM roles for
    service accounts ("irsa").
  EOT
  type = object({
    cluster         = string
    namespace       = string
    service_account = string
    credentials     = optional(string, "pod-identity")
  })
  default = null

  validation {
    condition     = var.eks == null ? true : contains(["pod-identity", "irsa"], var.eks.credentials)
    error_message = "The credentials must be pod-identity or irsa."
  }
}
