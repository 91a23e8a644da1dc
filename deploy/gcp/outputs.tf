output "zones" {
  description = "A complete walbridge.yaml. If several Kafka clusters share the buckets, add a different path to each cluster's URLs."
  value = yamlencode({
    zones   = [for zone in var.zones : { name = zone, url = "gs://${google_storage_bucket.walbridge[zone].name}?mode=zonal" }]
    archive = "gs://${google_storage_bucket.archive.name}?mode=regional"
  })
}

output "service_account" {
  description = "The service account to attach to the brokers' VMs, together with the access scope cloud-platform."
  value       = google_service_account.daemon.email
}

data "google_compute_subnetwork" "each" {
  for_each = var.subnetworks
  name     = each.key
}

output "subnets" {
  description = "The value of walbridge.subnets for clients on VMs. For clients on GKE, run `walbridge zones` instead."
  value       = join(",", [for name, zone in var.subnetworks : "${data.google_compute_subnetwork.each[name].ip_cidr_range}=${zone}"])
}
