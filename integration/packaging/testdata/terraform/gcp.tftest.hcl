mock_provider "google" {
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
}
