variable "project" {
  type        = string
  description = "The project of the buckets."
}

variable "region" {
  type        = string
  description = "The region of the Kafka cluster, such as us-central1."
}

variable "zones" {
  type        = list(string)
  description = "The zones that brokers are in, such as us-central1-a. Each gets a bucket."

  validation {
    condition     = length(var.zones) == 3 && length(distinct(var.zones)) == 3
    error_message = "Three distinct zones are required to keep a write quorum during a zone outage."
  }
}

variable "name" {
  type        = string
  description = "The prefix of the buckets' names, and the ID of the service account. All projects share one namespace for buckets."

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{4,28}[a-z0-9]$", var.name))
    error_message = "The name must consist of 6 to 30 lowercase letters, digits and hyphens."
  }
}

variable "subnetworks" {
  type        = map(string)
  default     = {}
  description = "Maps the name of a subnetwork to a zone, for the output subnets. List only subnetworks whose clients are all in one zone."
}
