package clients

import (
	"context"
	"errors"
	"fmt"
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

// round samples every Cell once, with or without the relay, and leaves the relay disabled. Each round has its own bulk
// topic, because the acks=all producer at its end keeps the topic direct for 30 s or more.
type round struct {
	*benchmark
	relay, warmUp bool
	// jitLimit is how long a warm-up round may repeat the latency steps while the brokers compile code.
	jitLimit  time.Duration
	bulkTopic string
	bulk      *load.Steady
}

func (r *round) record(m Metric, name string, value float64) {
	if !r.warmUp {
		r.results.add(m, name, r.relay, value)
	}
}

func (r *round) run(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	if err := r.createTopic(ctx, r.bulkTopic, bulkPartitions, nil); err != nil {
		return err
	}
	r.bulk, err = load.StartSteady(load.SteadyConfig{
		Client: r.bed.Client(), Topic: r.bulkTopic, Partitions: bulkPartitions, Producers: bulkPartitions,
		Rate: bulkBytesPerSecond / bulkRecordBytes, Bytes: bulkRecordBytes, Acks: kgo.LeaderAck(),
	})
	if err != nil {
		return err
	}
	err = r.measure(ctx)
	r.bulk.Close()
	if err != nil {
		return err
	}
	_, err = r.bed.Admin().DeleteTopic(ctx, r.bulkTopic)
	return errors.Join(err, r.bed.SetRelay(ctx, false))
}

func (r *round) measure(ctx context.Context) error {
	if err := r.enterRoute(ctx); err != nil {
		return err
	}
	if err := r.measureBulkLatency(ctx); err != nil {
		return err
	}
	const idleCores = 0.05
	latencySteps := func() error { return r.runSteps(ctx, r.latency) }
	if err := r.measureCPU(func() error { return r.repeatUntilCompiled(idleCores, r.jitLimit, latencySteps) }); err != nil {
		return err
	}
	if r.relay {
		for _, n := range partitionCounts {
			if err := r.measureConfiguredChanges(ctx, n); err != nil {
				return err
			}
		}
	}
	if err := r.runSteps(ctx, r.saturating); err != nil || !r.relay {
		return err
	}
	return r.leaveRoute(ctx)
}

// runSteps runs the steps in order, and records the bulk topic's rate and share during each.
func (r *round) runSteps(ctx context.Context, steps []step) error {
	for _, s := range steps {
		before, err := r.relayCounters(ctx, r.bulkTopic)
		if err != nil {
			return err
		}
		start, acked := time.Now(), r.bulk.Acked()
		if err := r.runStep(ctx, s); err != nil {
			return err
		}
		after, err := r.relayCounters(ctx, r.bulkTopic)
		if err != nil {
			return err
		}
		produced := float64(r.bulk.Acked()-acked) * bulkRecordBytes
		if produced == 0 {
			return fmt.Errorf("%v: no bulk record was acknowledged", s)
		}
		r.record(bulkRate, "during "+s.String(), produced/1e6/time.Since(start).Seconds())
		if r.relay {
			r.record(BulkShare, "during "+s.String(), float64(after.GetStoredBytes()-before.GetStoredBytes())/(produced*crossAZFollowers))
		}
	}
	return nil
}

func (r *round) runStep(ctx context.Context, s step) error {
	values := make([]float64, len(s))
	group, ctx := errgroup.WithContext(ctx)
	for i, w := range s {
		group.Go(func() (err error) {
			if values[i], err = r.drivers[w.client].run(ctx, w); err != nil {
				return fmt.Errorf("%v: %w", w, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for i, w := range s {
		switch {
		case w.kind != throughput:
			r.record(DirectLatency, w.String(), values[i])
		case r.warmUp:
			s[i].count = int(values[i] * 1e6 / recordBytes * window.Seconds())
		default:
			r.record(Throughput, w.String(), values[i])
		}
	}
	return nil
}

func (r *round) measureBulkLatency(ctx context.Context) error {
	latencies, gap, err := r.consumeBulk(ctx, func() error { return await.Sleep(ctx, window) })
	if err != nil {
		return err
	}
	r.record(BulkLatency, "franz-go consumer", latencies.Median())
	r.record(reference, "bulk consumer stall without a route change, ms", millis(gap))
	return nil
}

// consumeBulk tails the bulk topic while action runs. It returns the end-to-end latency of each record, and the longest
// interval without a record.
func (r *round) consumeBulk(ctx context.Context, action func() error) (latencies Samples, gap time.Duration, err error) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(r.bed.Cluster.Addresses()...), kgo.ConsumeTopics(r.bulkTopic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	if err != nil {
		return nil, 0, err
	}
	defer consumer.Close()
	if err := consumer.PollFetches(ctx).Err(); err != nil { // The measurement starts once the consumer is connected.
		return nil, 0, fmt.Errorf("consume %s: %w", r.bulkTopic, err)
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
