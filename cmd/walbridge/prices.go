package main

import (
	"maps"

	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// loadPrices returns the list prices that apply to all zones, if any, with the overrides in relay.prices.
func loadPrices(c *config.Config) (cost.Prices, error) {
	clouds := map[string]cost.Prices{}
	for _, z := range c.Zones {
		location, err := registry.Parse(z.URL)
		if err != nil {
			return nil, exitError{exitUsage, err}
		}
		cloud, _ := cost.ListPrices().Detect([]string{location.ZoneID})
		if location.Cloud != "" {
			if cloud, err = cost.ListPrices().Cloud(location.Cloud); err != nil {
				return nil, err
			}
		}
		clouds[cloud.Name] = cloud.Prices
	}
	prices := cost.Prices{}
	if len(clouds) == 1 {
		for _, list := range clouds {
			maps.Copy(prices, list)
		}
	}
	if c.Relay.Prices != "" {
		if err := prices.Replace(c.Relay.Prices); err != nil {
			return nil, usageErrorf("relay.prices: %w", err)
		}
	}
	return prices, nil
}
