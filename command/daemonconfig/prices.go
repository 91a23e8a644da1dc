package daemonconfig

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/cost"
)

// Prices returns the storage class and the prices of the zones' buckets.
//
// The class is regional if any bucket is regional. The prices are the list prices of the buckets' cloud, with the
// overrides in relay.prices. If the buckets are in clouds or regions with different price lists, only the overrides
// apply. On error, Prices still returns the class and the list prices. Its errors are usage errors.
func Prices(c *config.Config) (cost.Storage, error) {
	storage := cost.Storage{Class: cost.Zonal, Prices: cost.Prices{}}
	priceLists := cost.ListPrices()
	cloudsByName := map[string]cost.Cloud{}
	var errs []error
	for _, z := range c.Zones {
		location, err := registry.Parse(z.URL)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if location.Regional {
			storage.Class = cost.Regional
		}
		cloud, err := findCloud(priceLists, location)
		errs = append(errs, err)
		cloudsByName[cloud.Name] = cloud
	}
	if len(cloudsByName) == 1 {
		for _, cloud := range cloudsByName {
			maps.Copy(storage.Prices, cloud.Prices[storage.Class])
		}
	}

	if c.Relay.Prices != "" {
		overridden := maps.Clone(storage.Prices) // A failed Replace may leave its map partly updated.
		if err := overridden.Replace(c.Relay.Prices); err != nil {
			errs = append(errs, fmt.Errorf("relay.prices: %w", err))
		} else {
			storage.Prices = overridden
		}
	}
	if err := errors.Join(errs...); err != nil {
		return storage, usage.Wrap(err)
	}
	return storage, nil
}

// findCloud returns the price list for a bucket, or the zero Cloud if no list applies.
func findCloud(priceLists cost.List, location registry.Location) (cost.Cloud, error) {
	if location.IsThirdParty(context.Background()) {
		return cost.Cloud{}, nil
	}
	if location.Cloud != "" {
		return priceLists.Cloud(location.Cloud)
	}
	// Price lists are detected from AZs. If the URL names only a region, use the name of that region's first AZ.
	zone := location.ZoneID
	if zone == "" {
		zone = location.Region + "a"
	}
	cloud, _ := priceLists.Detect([]string{zone})
	return cloud, nil
}
