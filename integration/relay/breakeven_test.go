//go:build integration && release

package relay_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/cost/costmodel"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	// probingAllowance is by how much the relay may exceed the cost of direct replication, according to docs/limits.md.
	probingAllowance = 0.1

	breakEvenTopic      = "break-even"
	breakEvenPartitions = 4
	// breakEvenSeconds is the length of each measurement, if the machine keeps up with the rate.
	breakEvenSeconds = 8
)

// TestBreakEven runs the daemon with the list prices of S3 Express, at the minimum rate that `walbridge savings` recommends
// and below it. There the daemon keeps switching between storing and declining uploads. The test prices what the network
// and the buckets have counted.
func TestBreakEven(t *testing.T) {
	c := startCluster(t, testbed.Config{})
	c.createTopic(t, breakEvenTopic, breakEvenPartitions, map[string]string{topicKey: "true"})
	cloud, err := cost.ListPrices().Cloud(priceList)
	require.NoError(t, err)
	prices := cloud.Prices[cost.Zonal]
	policy := costmodel.New(cost.Storage{Class: cost.Zonal, Prices: prices}, 0, costmodel.DefaultRetention)
	flow := costmodel.Flow{Rate: 1, Partitions: 1, Followers: map[int32]int{2: 1, 3: 1}}
	minRate := policy.MinRate(costmodel.NewLoad([]costmodel.Flow{flow}, 1))

	w := c.produceAtRate(t, minRate)
	direct := w.measureCost(t, prices, minRate/2)
	// A new JVM is slow at first, which is not what this test measures.
	require.NoError(t, c.SetRelay(t.Context(), true))
	w.awaitUploads(t, "stored", func(u uploadOutcomes) uint64 { return u.stored })
	w.awaitAcks(t, recordsIn(3*time.Second, minRate))
	w.stop(t)
	require.NoError(t, w.Err())

	// The daemon stores the mean upload from about 60 % of the minimum rate.
	for _, step := range []struct {
		shareOfMinRate   float64
		stores, declines bool
	}{{0.6, true, true}, {0.2, false, true}, {1, true, false}} {
		t.Run(fmt.Sprintf("%.0f%% of the minimum rate", 100*step.shareOfMinRate), func(t *testing.T) {
			rate := step.shareOfMinRate * minRate
			w := c.produceAtRate(t, rate)
			ratio := w.measureCost(t, prices, rate) / direct
			t.Logf("at %.1f MB/s, the relay costs %.2f times as much as direct replication", rate/1e6, ratio)
			assert.LessOrEqual(t, ratio, 1+probingAllowance)
			if step.stores {
				w.awaitUploads(t, "stored", func(u uploadOutcomes) uint64 { return u.stored })
			}
			if step.declines {
				w.awaitUploads(t, "declined", func(u uploadOutcomes) uint64 { return u.declined })
			}
			w.stop(t)
			require.NoError(t, w.Err())
		})
	}
	c.compareReplicas(t, breakEvenTopic)
	c.checkReplication(t)
}

// recordsIn returns the number of records of [cluster.produceAtRate] in a period.
func recordsIn(period time.Duration, bytesPerSecond float64) int {
	return int(period.Seconds() * bytesPerSecond / costmodel.DefaultBatchSize)
}

// produceAtRate starts an acks=all load whose batches arrive at random times, so that the uploads vary in size.
func (c cluster) produceAtRate(t *testing.T, bytesPerSecond float64) workload {
	return c.produce(t, load.SteadyConfig{
		Topic: breakEvenTopic, Partitions: breakEvenPartitions, Producers: 4, Pipelined: true, Poisson: true,
		Bytes: costmodel.DefaultBatchSize, Rate: bytesPerSecond / costmodel.DefaultBatchSize,
	})
}

// measureCost returns the dollars per record that replication costs, over as many records as the given rate yields in
// breakEvenSeconds. The producers pause at both ends, so that no record is counted only in part.
func (w workload) measureCost(t *testing.T, prices cost.Prices, bytesPerSecond float64) float64 {
	sample := func() (dollars float64, records int) {
		defer w.Pause()()
		return prices.Dollars(w.cluster.billableUsage()), w.Acked()
	}
	dollarsBefore, recordsBefore := sample()
	w.awaitAcks(t, recordsIn(breakEvenSeconds*time.Second, bytesPerSecond))
	dollars, records := sample()
	return (dollars - dollarsBefore) / float64(records-recordsBefore)
}

// billableUsage returns what the network and the buckets have counted so far.
func (c cluster) billableUsage() cost.Usage {
	usage := cost.Usage{cost.CrossZone: float64(c.CrossAZBytes())}
	for _, bucket := range c.Buckets {
		usage[cost.Writes] += float64(bucket.Calls(s3test.PutObject))
		usage[cost.Reads] += float64(bucket.Calls(s3test.GetObject) + bucket.Calls(s3test.HeadObject))
		usage[cost.Written] += float64(bucket.Bytes(s3test.PutObject))
		usage[cost.Read] += float64(bucket.Bytes(s3test.GetObject))
	}
	usage[cost.StoredMonth] = usage[cost.Written] * costmodel.DefaultRetention.Hours() / cost.Month.Hours()
	return usage
}

// uploadOutcomes holds the record bytes that broker 1's daemon has stored, and those that it has declined as too small.
type uploadOutcomes struct{ stored, declined uint64 }

// awaitUploads waits until one of the outcomes grows.
func (w workload) awaitUploads(t *testing.T, name string, outcome func(uploadOutcomes) uint64) {
	t.Helper()
	bytes := func() uint64 {
		var total uploadOutcomes
		for _, peer := range relayStatus(t, w.cluster.Zones[leaderZone]).GetPeers() {
			total.stored += peer.GetStoredBytes()
			total.declined += peer.GetInlineBytes()[string(health.BelowMinSize)]
		}
		return outcome(total)
	}
	before := bytes()
	fixture.Eventually(t, "more uploads are "+name, func(context.Context) error {
		return fixture.ErrorUnless(bytes() > before, "still %d bytes", before)
	})
}
