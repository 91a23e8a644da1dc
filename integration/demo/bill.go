package main

import (
	"context"
	"fmt"
	"maps"
	"os"

	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

const (
	// loadScale is the load that the demo models, divided by the load that it runs. Two cores cannot carry the former
	// without queueing. Each upload has the size that it has at the modeled load, but uploads are rarer by this factor.
	loadScale = 10
	// priceList names the list prices of every store.
	priceList = "aws-us-east-1"
)

// listPrices returns the list prices of zonal buckets.
func listPrices() (cost.Prices, error) {
	cloud, err := cost.ListPrices().Cloud(priceList)
	if err != nil {
		return nil, err
	}
	return cloud.Prices[cost.Zonal], nil
}

// scaleRequestPrices divides the prices of requests by a scale. The daemons and the report decide from the byte rate whether
// the relay pays. With these prices, they decide as they would at the modeled load.
func scaleRequestPrices(list cost.Prices, scale float64) cost.Prices {
	prices := maps.Clone(list)
	for _, item := range []cost.Item{cost.Writes, cost.Reads} {
		prices[item] = cost.Price{USD: prices[item].USD / scale}
	}
	return prices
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
			usage[cost.StoredMonth] += float64(bucket.GetBytes()) * costmodel.DefaultRetention.Hours() / cost.Month.Hours()
			usage[cost.Reads] += float64(bucket.GetReads())
			usage[cost.Read] += float64(bucket.GetReadBytes())
		}
	}
	return usage, nil
}

// bill is the cost of a month at the modeled load, in dollars.
type bill struct{ crossAZ, buckets float64 }

func (b bill) total() float64 { return b.crossAZ + b.buckets }

// monthlyBill extrapolates a sample to the modeled load.
func monthlyBill(s sample, prices cost.Prices) bill {
	toMonth := loadScale * cost.Month.Seconds() / s.duration.Seconds()
	crossAZBytes := s.crossAZ[0] + s.crossAZ[1] + s.crossAZ[2]
	return bill{
		crossAZ: toMonth * prices.Dollars(cost.Usage{cost.CrossZone: float64(crossAZBytes)}),
		buckets: toMonth * prices.Dollars(s.buckets),
	}
}

// outcome compares the bills of two phases.
type outcome struct{ before, after bill }

func (o outcome) saved() float64        { return o.before.total() - o.after.total() }
func (o outcome) savedPercent() float64 { return 100 * o.saved() / o.before.total() }

// outcomeOf compares the bill of a phase to that with stock settings.
func outcomeOf(phases []phase, index int, prices cost.Prices) outcome {
	return outcome{monthlyBill(phases[stockPhase].sum(), prices), monthlyBill(phases[index].sum(), prices)}
}
