mock_provider "google" {}

run "plan" {
  command = plan
  variables {
    project = "my-project"
    region  = "us-central1"
    zones   = ["us-central1-a", "us-central1-b", "us-central1-c"]
  }
}
