package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// Both topics have RF=1. Only the first has durable acks.
const (
	durableTopic = "durable"
	plainTopic   = "plain"
)

const rf1Block = 4 * time.Second

// rf1Group measures the latency that durable acks add for a back-to-back producer, excluding the bucket write and the
// fence check that each record waits for.
func rf1Group(ctx context.Context) (_ []Row, err error) {
	buckets := bucketLatencies{byOperation: map[string][]float64{}}
	bed, stop, err := startDurableCluster(ctx, testbed.TmpfsDir(), buckets.observe)
	if err != nil {
		return nil, err
	}
	defer stop()
	for _, topic := range []string{durableTopic, plainTopic} {
		if err := bed.CreateTopicOn(ctx, topic, nil, []int32{1}); err != nil {
			return nil, err
		}
	}
	block := func(topic string) ([]float64, error) { return produceSequentially(ctx, bed, topic) }
	for start := time.Now(); time.Since(start) < time.Minute; { // Warm up the JIT compiler.
		for _, topic := range []string{durableTopic, plainTopic} {
			if _, err = block(topic); err != nil {
				return nil, err
			}
		}
	}
	buckets.take()
	durable, plain, err := interleaveMany(durableTopic, plainTopic, block)
	if err = errors.Join(err, bed.ExitErr()); err != nil {
		return nil, err
	}
	injected := buckets.take()
	fmt.Fprintf(os.Stderr, "bench: p50 and p99: %.3g ms with durable acks, %.3g ms without; bucket latency %.3g ms\n",
		durable, plain, injected)
	return []Row{atMost("rf1.acks_all_added_p50", "ms", durable[0]-plain[0]-injected, 5)}, nil
}

// startDurableCluster starts three brokers with durable acks for durableTopic, in a new directory below parent.
func startDurableCluster(
	ctx context.Context, parent string, observe func(string, time.Duration),
) (bed *testbed.Testbed, stop func(), err error) {
	dir, err := os.MkdirTemp(parent, "walbridge-bench-")
	if err != nil {
		return nil, nil, err
	}
	bed, err = testbed.Start(ctx, testbed.Config{
		Dir: dir, Latency: latency.Express, Benchmark: true, Observe: observe, Upload: durableTopic,
		Kafka: kafka.Config{Properties: map[string]string{"walbridge.durable.acks.enable": "true"}},
	})
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	return bed, func() { bed.Close(); _ = os.RemoveAll(dir) }, nil
}

// bucketLatencies collects the latencies of bucket requests in ms.
type bucketLatencies struct {
	mu          sync.Mutex
	byOperation map[string][]float64
}

func (b *bucketLatencies) observe(op string, elapsed time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.byOperation[op] = append(b.byOperation[op], millis(elapsed))
}

// take returns the median PUT plus the median GET latency, and resets the samples.
func (b *bucketLatencies) take() float64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer clear(b.byOperation)
	return median(b.byOperation[s3test.PutObject]) + median(b.byOperation[s3test.GetObject])
}

// produceSequentially produces one block with one record in flight, and returns the p50 and p99 latency in ms.
func produceSequentially(ctx context.Context, bed *testbed.Testbed, topic string) ([]float64, error) {
	s, err := load.StartSteady(load.SteadyConfig{
		Client: bed.Client(), Topic: topic, Partitions: 1, Rate: 1e4, Bytes: 1000,
	})
	if err != nil {
		return nil, err
	}
	defer s.Close()
	const rampUp = time.Second
	if err := await.Sleep(ctx, rampUp+rf1Block); err != nil {
		return nil, err
	}
	var times []float64
	for _, ack := range s.Acks(time.Now().Add(-rf1Block)) {
		times = append(times, millis(ack.Latency))
	}
	if len(times) == 0 {
		return nil, fmt.Errorf("no record was acknowledged in %v", rf1Block)
	}
	return []float64{median(times), quantile(times, 0.99)}, nil
}
