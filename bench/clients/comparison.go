package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/load"
)

const (
	bulkBytesPerSecond = 20e6
	bulkRecordBytes    = 64_000
	bulkPartitions     = 12
	crossAZFollowers   = 2
)

// comparison runs each workload with and without the relay. The two samples of a pair are adjacent, because the speed of a
// shared host drifts within a minute.
type comparison struct {
	*benchmark
	paced, saturating []step
	// relay reports whether the relay is enabled.
	relay     bool
	bulkTopic string
	bulk      *load.Steady
}

func (c *comparison) record(m Metric, name string, value float64) {
	c.results.add(m, name, c.relay, value)
}

// warmUp runs every workload on both sides and sizes the throughput workloads. It repeats the latency workloads while the
// brokers compile code, for about jitLimit at most.
func (c *comparison) warmUp(ctx context.Context, jitLimit time.Duration) error {
	defer func() { c.results = nil }()
	if err := c.withBulk(ctx, c.measureRouteChanges); err != nil {
		return err
	}
	if err := c.withBulk(ctx, c.calibrate); err != nil {
		return err
	}
	const idleCores = 0.05
	return c.repeatUntilCompiled(idleCores, jitLimit, func() error {
		return c.withBulk(ctx, func(ctx context.Context) error { return c.compareLatency(ctx, true) })
	})
}

// calibrate sizes each throughput workload to last throughputWindow on stock Kafka.
func (c *comparison) calibrate(ctx context.Context) error {
	for _, next := range []time.Duration{window, window, throughputWindow} {
		if err := c.setRelay(ctx, next == window); err != nil {
			return err
		}
		for _, s := range c.saturating {
			w := &s[0]
			rate, err := c.drivers[w.client].run(ctx, *w)
			if err != nil {
				return fmt.Errorf("%v: %w", w, err)
			}
			w.count = int(rate * 1e6 / recordBytes * next.Seconds())
		}
	}
	return nil
}

// measurePair adds one pair to every Cell. The side that runs first alternates between pairs and between steps.
func (c *comparison) measurePair(ctx context.Context, pair int) error {
	if err := c.withBulk(ctx, func(ctx context.Context) error { return c.compareLatency(ctx, pair%2 == 0) }); err != nil {
		return err
	}
	if err := c.withBulk(ctx, c.measureRouteChanges); err != nil {
		return err
	}
	// Each throughput workload starts next to a relayed topic, so it includes the time to detect CPU contention.
	for i, s := range c.saturating {
		err := c.withBulk(ctx, func(ctx context.Context) error {
			if err := c.setRelay(ctx, (pair+i)%2 == 0); err != nil {
				return err
			}
			return c.onBothSides(ctx, func() error { return c.measureStep(ctx, s) })
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// withBulk runs action next to bulk traffic, and leaves the relay disabled. The topic is new, because a topic that was
// forced off the relay stays direct for 30 s or more.
func (c *comparison) withBulk(ctx context.Context, action func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	if err := c.startBulk(ctx); err != nil {
		return err
	}
	err := action(ctx)
	c.relay = false
	return errors.Join(err, c.stopBulk(ctx), c.bed.SetRelay(ctx, false))
}

func (c *comparison) startBulk(ctx context.Context) (err error) {
	c.bulkTopic = topicName("bulk", len(c.topicIDs))
	if err := c.createTopic(ctx, c.bulkTopic, bulkPartitions, nil); err != nil {
		return err
	}
	c.bulk, err = load.StartSteady(load.SteadyConfig{
		Client: c.bed.Client(), Topic: c.bulkTopic, Partitions: bulkPartitions, Producers: bulkPartitions,
		Rate: bulkBytesPerSecond / bulkRecordBytes, Bytes: bulkRecordBytes, Acks: kgo.LeaderAck(),
	})
	return err
}

func (c *comparison) stopBulk(ctx context.Context) error {
	if c.bulk == nil {
		return nil
	}
	c.bulk.Close()
	c.bulk = nil
	_, err := c.bed.Admin().DeleteTopic(ctx, c.bulkTopic)
	return err
}

// onBothSides calls measure on the current side, switches sides, and calls it again.
func (c *comparison) onBothSides(ctx context.Context, measure func() error) error {
	if err := measure(); err != nil {
		return err
	}
	if err := c.setRelay(ctx, !c.relay); err != nil {
		return err
	}
	return measure()
}

func (c *comparison) compareLatency(ctx context.Context, relayFirst bool) error {
	if err := c.setRelay(ctx, relayFirst); err != nil {
		return err
	}
	measureBulk := func() error { return c.measureBulkLatency(ctx) }
	if err := c.onBothSides(ctx, func() error { return c.measureCPU(measureBulk) }); err != nil {
		return err
	}
	for _, s := range c.paced {
		if err := c.onBothSides(ctx, func() error { return c.measureStep(ctx, s) }); err != nil {
			return err
		}
	}
	return nil
}

// measureStep runs a step, and records the bulk topic's rate and share during it.
func (c *comparison) measureStep(ctx context.Context, s step) error {
	if err := c.replaceHeldTopic(ctx); err != nil {
		return err
	}
	before, err := c.relayCounters(ctx, c.bulkTopic)
	if err != nil {
		return err
	}
	start, acked := time.Now(), c.bulk.Acked()
	if err := c.runStep(ctx, s); err != nil {
		return err
	}
	after, err := c.relayCounters(ctx, c.bulkTopic)
	if err != nil {
		return err
	}
	produced := float64(c.bulk.Acked()-acked) * bulkRecordBytes
	if produced == 0 {
		return fmt.Errorf("%v: no bulk record was acknowledged", s)
	}
	c.record(bulkRate, "during "+s.String(), produced/1e6/time.Since(start).Seconds())
	stored := float64(after.GetStoredBytes()) - float64(before.GetStoredBytes())
	if c.relay {
		c.record(BulkShare, "during "+s.String(), stored/(produced*crossAZFollowers))
	} else if stored > 0 {
		return fmt.Errorf("%v: %.0f bytes were relayed during a stock sample", s, stored)
	}
	return nil
}

func (c *comparison) runStep(ctx context.Context, s step) error {
	values := make([]float64, len(s))
	group, ctx := errgroup.WithContext(ctx)
	for i, w := range s {
		group.Go(func() (err error) {
			if values[i], err = c.drivers[w.client].run(ctx, w); err != nil {
				return fmt.Errorf("%v: %w", w, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for i, w := range s {
		metric := DirectLatency
		if w.kind == throughput {
			metric = Throughput
		}
		c.record(metric, w.String(), values[i])
		fmt.Fprintf(os.Stderr, "bench:   %v, relay=%t: %.2f\n", w, c.relay, values[i])
	}
	return nil
}

func (c *comparison) measureBulkLatency(ctx context.Context) error {
	latencies, gap, err := c.consumeBulk(ctx, func() error { return await.Sleep(ctx, window) })
	if err != nil {
		return err
	}
	c.record(BulkLatency, "franz-go consumer", latencies.Median())
	c.record(reference, "bulk consumer stall without a route change, ms", millis(gap))
	return nil
}

// consumeBulk tails the bulk topic while action runs. It returns the end-to-end latency of each record, and the longest
// interval without a record.
func (c *comparison) consumeBulk(ctx context.Context, action func() error) (latencies Samples, gap time.Duration, err error) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(c.bed.Cluster.Addresses()...), kgo.ConsumeTopics(c.bulkTopic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	if err != nil {
		return nil, 0, err
	}
	defer consumer.Close()
	if err := consumer.PollFetches(ctx).Err(); err != nil { // The measurement starts once the consumer is connected.
		return nil, 0, fmt.Errorf("consume %s: %w", c.bulkTopic, err)
	}
	done := make(chan error, 1)
	go func() { done <- action() }()
	for last := time.Now(); err == nil && len(done) == 0; {
		fetches := consumer.PollFetches(ctx)
		now := time.Now()
		gap, last, err = max(gap, now.Sub(last)), now, fetches.Err()
		fetches.EachRecord(func(record *kgo.Record) { latencies = append(latencies, millis(now.Sub(record.Timestamp))) })
	}
	return latencies, gap, errors.Join(err, <-done)
}
