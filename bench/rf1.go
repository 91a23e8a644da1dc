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
	dir, err := os.MkdirTemp(testbed.TmpfsDir(), "walbridge-bench-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	c := &cluster{bucketLatencies: map[string][]float64{}}
	c.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: dir, Latency: latency.Express, Benchmark: true, Observe: c.observe, Upload: durableTopic,
		Kafka: kafka.Config{Heap: "512m", Properties: map[string]string{"walbridge.durable.acks.enable": "true"}},
	})
	if err != nil {
		return nil, err
	}
	defer c.bed.Close()
	for _, topic := range []string{durableTopic, plainTopic} {
		if err := c.bed.CreateTopicOn(ctx, topic, nil, []int32{1}); err != nil {
			return nil, err
		}
	}
	block := func(topic string) ([]float64, error) { return c.produceSequentially(ctx, topic, 1e4, 1000) }
	for start := time.Now(); time.Since(start) < time.Minute; { // Warm up the JIT compiler.
		for _, topic := range []string{durableTopic, plainTopic} {
			if _, err = block(topic); err != nil {
				return nil, err
			}
		}
	}
	c.takeBucketLatency()
	durable, plain, err := interleaveMany(durableTopic, plainTopic, block)
	if err = errors.Join(err, c.bed.ExitErr()); err != nil {
		return nil, err
	}
	injected := c.takeBucketLatency()
	fmt.Fprintf(os.Stderr, "bench: p50 and p99: %.3g ms with durable acks, %.3g ms without; bucket latency %.3g ms\n",
		durable, plain, injected)
	return []Row{atMost("rf1.acks_all_added_p50", "ms", durable[0]-plain[0]-injected, 5)}, nil
}

type cluster struct {
	bed *testbed.Testbed

	mu              sync.Mutex
	bucketLatencies map[string][]float64 // in ms, by operation
}

func (c *cluster) observe(op string, elapsed time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bucketLatencies[op] = append(c.bucketLatencies[op], millis(elapsed))
}

// takeBucketLatency returns the median PUT plus the median GET latency in ms, and resets the samples.
func (c *cluster) takeBucketLatency() float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer clear(c.bucketLatencies)
	return median(c.bucketLatencies[s3test.PutObject]) + median(c.bucketLatencies[s3test.GetObject])
}

// produceSequentially produces one block with one record in flight, and returns the p50 and p99 latency in ms.
func (c *cluster) produceSequentially(ctx context.Context, topic string, rate float64, bytes int) ([]float64, error) {
	s, err := load.StartSteady(load.SteadyConfig{
		Client: c.bed.Client(), Topic: topic, Partitions: 1, Rate: rate, Bytes: bytes,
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
