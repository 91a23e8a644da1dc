package main

import (
	"maps"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/price"
)

// pricesOf returns what the zones' stores cost, as far as that is known: the list prices of the cloud that they are all in,
// replaced by the operator's own.
func pricesOf(c *config.Config) (price.Prices, error) {
	clouds := map[string]price.Prices{}
	for _, z := range c.Zones {
		zone, err := parseZone(z.URL)
		if err != nil {
			return nil, exitError{exitUsage, err}
		}
		clouds[zone.cloud.Name] = zone.cloud.Prices
	}
	prices := price.Prices{}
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
