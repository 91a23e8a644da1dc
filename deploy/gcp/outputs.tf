output "zones" {
  description = "A complete walbridge.yaml. Add a URL prefix per Kafka cluster if clusters share the buckets."
  value = yamlencode({
    zones = [for zone in var.zones : { name = zone, url = "gs://${google_storage_bucket.wal[zone].name}?mode=zonal" }]
  })
}

output "service_account" {
  description = "Service account to attach to the broker instances; used through Application Default Credentials."
  value       = google_service_account.daemon.email
}

data "google_compute_subnetwork" "each" {
  for_each = var.subnetworks
  name     = each.key
}

output "subnets" {
  description = "The value of walbridge.subnets."
  value       = join(",", [for name, zone in var.subnetworks : "${data.google_compute_subnetwork.each[name].ip_cidr_range}=${zone}"])
}
