package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// The topics of rf1Group, both with one replica. acks=all means durable in the zones for one of them.
const (
	durableTopic = "durable"
	plainTopic   = "plain"
)

// rf1Group measures a producer that sends its next record at once. With durable acks, each waits for one write of the zones and for
// the read after it, and for nothing else that is injected.
func rf1Group(ctx context.Context) (_ []Row, err error) {
	dir, err := os.MkdirTemp(testbed.InMemory(), "walbridge-bench-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	c := &cluster{store: map[string][]float64{}}
	c.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: dir, Append: bucketPut, Read: bucketRead, Fast: true, Observe: c.observe, Upload: durableTopic,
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
	var p50, p99 [2][]float64
	block := func(i int, topic string) func() error {
		return func() error {
			times, err := c.oneByOne(ctx, topic, 1e4, 1000)
			p50[i], p99[i] = append(p50[i], quantile(times, 0.5)), append(p99[i], quantile(times, 0.99))
			return err
		}
	}
	durable, plain := block(0, durableTopic), block(1, plainTopic)
	for warm := time.Now(); time.Since(warm) < time.Minute; { // Until the JVM has compiled what it uses.
		if err := errors.Join(durable(), plain()); err != nil {
			return nil, err
		}
	}
	p50, p99 = [2][]float64{}, [2][]float64{}
	c.mu.Lock()
	clear(c.store)
	c.mu.Unlock()
	if err := errors.Join(interleave(minBlocks, durable, plain), c.bed.ExitErr()); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	injected := median(c.store[s3test.PutObject]) + median(c.store[s3test.GetObject])
	fmt.Fprintf(os.Stderr, "bench: p50 %.3g ms with durable acks and %.3g ms without, p99 %.3g and %.3g; the store took %.3g\n",
		median(p50[0]), median(p50[1]), median(p99[0]), median(p99[1]), injected)
	return []Row{measure("rf1.acks_all_added_p50", "ms", median(p50[0])-median(p50[1])-injected, 5)}, nil
}
