package main

import (
	"context"
	"fmt"
	"os"

	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

const (
	// loadScale is the load that the demo models, divided by the load that it runs. Two cores cannot carry the former
	// without queueing. The demo makes as many bucket requests as the modeled load, each smaller by this factor, so it
	// divides their prices by it. The daemons then decide as they would at list prices.
	loadScale = 10
	// priceList names the list prices of every store.
	priceList = "aws-us-east-1"
)

// scaledPrices returns the list prices of zonal buckets, with those of requests divided by loadScale.
func scaledPrices() (cost.Prices, error) {
	cloud, err := cost.ListPrices().Cloud(priceList)
	if err != nil {
		return nil, err
	}
	prices := cloud.Prices[cost.Zonal]
	for _, item := range []cost.Item{cost.Writes, cost.Reads} {
		prices[item] = cost.Price{USD: prices[item].USD / loadScale}
	}
	return prices, nil
}

// writePrices writes a file for relay.prices and for `walbridge savings --prices`.
func writePrices(path string, prices cost.Prices) error {
	var yaml []byte
	for item, price := range prices {
		yaml = fmt.Appendf(yaml, "%v: %.12f\n", item, price.USD)
	}
	return os.WriteFile(path, yaml, 0o644)
}

// bucketUsage returns the requests and bytes of all daemons since they started.
func (c *cluster) bucketUsage(ctx context.Context) (usage cost.Usage, err error) {
	for _, z := range c.bed.Zones {
		status, err := z.Status(ctx)
		if err != nil {
			return usage, err
		}
		for _, bucket := range status.GetRelay().GetZones() {
			usage[cost.Writes] += float64(bucket.GetFrames())
			usage[cost.Written] += float64(bucket.GetBytes())
			usage[cost.StoredMonth] += float64(bucket.GetBytes()) * inlinepolicy.DefaultRetention.Hours() / cost.Month.Hours()
			usage[cost.Reads] += float64(bucket.GetReads())
			usage[cost.Read] += float64(bucket.GetReadBytes())
		}
	}
	return usage, nil
}

// bill is the cost of a month at the modeled load, in dollars.
type bill struct{ crossAZ, buckets float64 }

func (b bill) total() float64 { return b.crossAZ + b.buckets }

// monthlyBill extrapolates a sample, which was measured at the scaled prices.
func monthlyBill(s sample, prices cost.Prices) bill {
	toMonth := loadScale * cost.Month.Seconds() / s.duration.Seconds()
	crossAZBytes := s.crossAZ[0] + s.crossAZ[1] + s.crossAZ[2]
	return bill{
		crossAZ: toMonth * prices.Dollars(cost.Usage{cost.CrossZone: float64(crossAZBytes)}),
		buckets: toMonth * prices.Dollars(s.buckets),
	}
}

// outcome compares the bill of stock Kafka with that of the relay's phase.
type outcome struct{ before, after bill }

func (o outcome) saved() float64        { return o.before.total() - o.after.total() }
func (o outcome) savedPercent() float64 { return 100 * o.saved() / o.before.total() }
