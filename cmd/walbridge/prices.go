package main

import (
	"cmp"
	"errors"
	"maps"

	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// loadPrices returns the storage class of the zones, which is regional if any bucket is, and its list prices with the
// overrides in relay.prices. There are no list prices if the zones differ in their price list. On error, it still
// returns the class and the list prices.
func loadPrices(c *config.Config) (cost.Storage, error) {
	storage := cost.Storage{Class: cost.Zonal, Prices: cost.Prices{}}
	known, clouds := cost.ListPrices(), map[string]cost.Cloud{}
	var errs []error
	for _, z := range c.Zones {
		location, err := registry.Parse(z.URL)
		if err != nil {
			errs = append(errs, exitError{exitUsage, err})
			continue
		}
		if location.Regional {
			storage.Class = cost.Regional
		}
		// Price lists match AZs, and an AZ's name is that of its region plus a letter.
		cloud, _ := known.Detect([]string{cmp.Or(location.ZoneID, location.Region+"a")})
		if location.Cloud != "" {
			cloud, err = known.Cloud(location.Cloud)
			errs = append(errs, err)
		}
		clouds[cloud.Name] = cloud
	}
	if len(clouds) == 1 {
		for _, cloud := range clouds {
			maps.Copy(storage.Prices, cloud.Prices[storage.Class])
		}
	}
	if c.Relay.Prices != "" {
		overridden := maps.Clone(storage.Prices)
		if err := overridden.Replace(c.Relay.Prices); err != nil {
			errs = append(errs, usageErrorf("relay.prices: %w", err))
		} else {
			storage.Prices = overridden
		}
	}
	return storage, errors.Join(errs...)
}
