package savings

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/server/cost"
)

// Source has the options that savings and exporter share: the cluster, and the prices of its traffic.
type Source struct {
	// Bootstrap names the cluster in errors.
	Bootstrap string
	// Connect returns a new client of the cluster.
	Connect func(context.Context) (*kgo.Client, error)
	// Subnets has the zones of the consumers of brokers without the agent.
	Subnets subnets.Lookup
	// PriceList and Platform are detected if they are zero.
	PriceList string
	Platform  cluster.Platform
	// PricesPath is the path of an optional file with price overrides.
	PricesPath string
}

// readOverrides returns the prices in the file of PricesPath. Its errors are usage errors.
func (s Source) readOverrides() (cost.Prices, error) {
	overrides := cost.Prices{}
	if s.PricesPath == "" {
		return overrides, nil
	}
	if err := overrides.Replace(s.PricesPath); err != nil {
		return nil, usage.Errorf("--prices: %w", err)
	}
	return overrides, nil
}

// checkSubnets returns a usage error if the subnets' zones do not match those of the brokers.
func (s Source) checkSubnets(c cluster.Cluster) error {
	if err := s.Subnets.CheckZones(c.Zones()); err != nil {
		return usage.Errorf("--subnets: %w", err)
	}
	return nil
}

// prices returns the cluster's price list. It has neither a name nor prices if the racks match no list.
func (s Source) prices(c cluster.Cluster) cost.Cloud {
	lists := cost.ListPrices()
	detected, _ := lists.Detect(c.Zones())
	name := cmp.Or(s.PriceList, detected.Name)
	if name == "" && (len(c.Zones()) == 0 || c.ManagedBy != "") {
		name = "aws"
	}
	cloud, err := lists.Cloud(name)
	if err != nil {
		return cost.Cloud{Prices: map[cost.Class]cost.Prices{cost.Zonal: {}, cost.Regional: {}}}
	}
	return cloud
}
