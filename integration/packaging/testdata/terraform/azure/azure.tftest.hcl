mock_provider "azurerm" {
  mock_data "azurerm_resource_group" {
    defaults = { location = "westeurope" }
  }
}

run "plan" {
  command = plan
  variables {
    subscription   = "00000000-0000-0000-0000-000000000000"
    resource_group = "kafka"
    account        = "mywalbridge"
  }
}
