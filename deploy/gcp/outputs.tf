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
