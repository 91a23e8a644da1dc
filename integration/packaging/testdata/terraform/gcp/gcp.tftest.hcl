mock_provider "google" {
  override_during = plan

  mock_resource "google_service_account" {
    defaults = { member = "serviceAccount:my-wal@my-project.iam.gserviceaccount.com" }
  }
  mock_resource "google_project_iam_custom_role" {
    defaults = { id = "projects/my-project/roles/my_wal_daemon" }
  }
  mock_data "google_compute_subnetwork" {
    defaults = { ip_cidr_range = "10.0.0.0/20" }
  }
}

run "plan" {
  command = plan
  variables {
    name    = "my-wal"
    project = "my-project"
    region  = "us-central1"
    zones   = ["us-central1-a", "us-central1-b", "us-central1-c"]

    subnetworks = { clients = "us-central1-a" }
  }
  assert {
    condition     = output.subnets == "10.0.0.0/20=us-central1-a"
    error_message = "The output must have the form of walbridge.subnets."
  }
  assert {
    condition     = google_storage_bucket.archive.location == "US-CENTRAL1" && one(google_storage_bucket.archive.soft_delete_policy).retention_duration_seconds == 0
    error_message = "The archive must be in the brokers' region, and must not bill for deleted objects."
  }
}
