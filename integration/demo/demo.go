package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	// leaderID leads all partitions, so that a small machine can give one broker enough volume for the default relay settings.
	leaderID = 1

	bulkTopic       = "clicks"
	bulkPartitions  = 12
	bulkRecordBytes = 60_000
	bulkRate        = 200                              // records per second
	bulkMegabytes   = bulkRate * bulkRecordBytes / 1e6 // per second

	ordersTopic       = "orders"
	ordersPartitions  = 3
	ordersRecordBytes = 1000
	ordersRate        = 50 // records per second

	// warmUp is how long the load runs before anything is measured.
	warmUp = 8 * time.Second
)

// cluster is what the demo runs.
type cluster struct {
	bed       *testbed.Testbed
	store     *store
	load      *load.Steady
	consumer  *consumer
	orders    *javaProducer
	diagnosis diagnosis
	meter     *meter
	out       *progress
}

// demo runs all of it and returns the verdict and the figures of the last line.
func demo(ctx context.Context, opts options, out *progress) (summary string, err error) {
	defer out.clear()
	if err := findJars(); err != nil {
		return "", err
	}
	dir, unlock, err := workDir(opts.workDir)
	if err != nil {
		return "", err
	}
	defer unlock()
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w%s", err, logs(dir))
		}
	}()
	c, err := start(ctx, dir, opts.zones, out)
	if err != nil {
		return "", err
	}
	defer c.close()
	if err := c.show(ctx, opts.phase); err != nil {
		return "", err
	}
	if err := c.draw(filepath.Join(dir, "demo.svg"), opts.svg); err != nil {
		return "", err
	}
	lost, err := c.check(ctx)
	if err != nil {
		return "", err
	}
	c.close()
	if err := leave(ctx, dir, c.bed); err != nil {
		return "", err
	}
	before, after := beforeAfter(c.meter.phases)
	verdict := "ok"
	if saved(before, after) < lowSaving {
		verdict = "low saving (see above)"
		out.done("Walbridge saved less than %g %% of the cross-AZ traffic:", 100*lowSaving)
		for _, line := range c.diagnosis.explain(after) {
			out.done("  %s", line)
		}
	}
	return fmt.Sprintf("%s records=%d cross_zone_before=%.2fMB/s cross_zone_after=%.2fMB/s saved=%.1f%% lost=%d",
		verdict, c.ackedRecords(), before.crossing(), after.crossing(), 100*saved(before, after), lost), nil
}

// findJars fails if something is missing that the demo runs and did not build.
func findJars() error {
	_, agent := artifact.AgentJar()
	_, libs := artifact.KafkaLibs(kafka.Newest)
	_, java := artifact.Java()
	for _, err := range []error{agent, libs, java} {
		if err != nil {
			return err
		}
	}
	return nil
}

// start starts the buckets, the daemons, the brokers and the load.
func start(ctx context.Context, dir, kind string, out *progress) (_ *cluster, err error) {
	c := &cluster{out: out}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	out.now("starting three buckets, three daemons and three brokers")
	if c.store, err = stores[kind](ctx, dir); err != nil {
		return nil, err
	}
	c.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: filepath.Join(dir, "run"), Append: 5 * time.Millisecond, Read: 4 * time.Millisecond,
		Buckets: c.store.urls, Env: c.store.env, Relay: c.store.relay,
	})
	if err != nil {
		return nil, err
	}
	if err := c.bed.CreateTopicLedBy(ctx, bulkTopic, bulkPartitions, leaderID); err != nil {
		return nil, err
	}
	if err := c.bed.CreateTopicLedBy(ctx, ordersTopic, ordersPartitions, leaderID); err != nil {
		return nil, err
	}
	out.done("three stock Kafka %s brokers run in three zones; buckets: %s", kafka.Newest, c.store.name)
	if c.store.relay != nil {
		out.done("this store is too slow for the default relay settings; using %v", c.store.relay)
	}
	if c.orders, err = startJavaProducer(ctx, filepath.Join(dir, "run"), c.bed); err != nil {
		return nil, err
	}
	if c.consumer, err = startConsumer(c.bed); err != nil {
		return nil, err
	}
	c.load, err = load.StartSteady(load.SteadyConfig{
		Client: c.bed.Client(), Topic: bulkTopic, Partitions: bulkPartitions,
		Producers: bulkPartitions, Rate: bulkRate, Bytes: bulkRecordBytes, Acks: kgo.LeaderAck(),
	})
	if err != nil {
		return nil, err
	}
	c.meter = &meter{bed: c.bed, load: c.load, consumer: &c.consumer.recorder, orders: &c.orders.recorder}
	out.done("%s: %g MB/s with acks=1; %s: %d records/s from a default Java producer (acks=all)",
		bulkTopic, bulkMegabytes, ordersTopic, ordersRate)
	return c, nil
}

// show runs the phases and prints a table row for each.
func (c *cluster) show(ctx context.Context, length time.Duration) error {
	const row = "%-21s %10s %17s %17s %17s"
	zone := c.bed.Zones[leaderID-1] // The leader's daemon writes to this zone's bucket.
	if err := c.run(ctx, warmUp); err != nil {
		return err
	}
	c.out.done(row, "latency: p50 / p99", "cross-AZ", ordersTopic+" producer", bulkTopic+" producer", bulkTopic+" consumer")
	for i, phase := range []struct {
		name  string
		begin func() error
	}{
		{"Walbridge off", func() error { return nil }},
		{"Walbridge on", func() error { return c.bed.SetRelay(ctx, true) }},
		{zone.Name + "’s bucket lost", func() error { return c.store.lose(zone) }},
		{"bucket restored", func() error { return c.store.heal(zone) }},
	} {
		c.meter.begin(phase.name)
		if err := phase.begin(); err != nil {
			return fmt.Errorf("%s: %w", phase.name, errors.Join(err, c.bed.ExitErr()))
		}
		if err := c.run(ctx, length); err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
		s := sum(c.meter.phases[i].samples)
		c.out.done(row, phase.name, fmt.Sprintf("%.1f MB/s", s.crossing()), s.orders, s.bulk, s.consumer)
	}
	c.out.done("%s; %s", c.diagnosis.route(bulkTopic), c.diagnosis.route(ordersTopic))
	return nil
}

// run samples the load for the given time.
func (c *cluster) run(ctx context.Context, length time.Duration) error {
	tick := time.NewTicker(sampled)
	defer tick.Stop()
	for range length / sampled {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		s := c.meter.sample()
		c.out.now("%s", c.meter.line())
		if err := errors.Join(c.bed.ExitErr(), c.orders.process.ExitErr()); err != nil {
			return err
		}
		if len(c.meter.phases) > 1 { // Walbridge is enabled.
			c.pollStatus(ctx, s.took)
		}
	}
	return nil
}

// check compares the replicas and returns how many acknowledged records are lost.
func (c *cluster) check(ctx context.Context) (lost int, err error) {
	c.out.now("comparing the replicas")
	c.orders.process.Kill()
	stop, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := c.load.Stop(stop); err != nil {
		return 0, fmt.Errorf("the last records are not acknowledged: %w", errors.Join(err, c.bed.ExitErr()))
	}
	var size int64
	for _, topic := range []string{bulkTopic, ordersTopic} {
		bytes, err := c.bed.CompareReplicas(ctx, topic)
		if err != nil {
			return 0, err
		}
		size += bytes
	}
	c.out.done("all three replicas have the same %d MB, byte for byte", size/1e6)
	n, err := c.load.Count(ctx)
	if err != nil {
		return 0, err
	}
	if len(n.Lost)+n.Twice > 0 {
		return len(n.Lost), fmt.Errorf("wrong records: of %d acknowledged %v", c.load.Acked(), n)
	}
	if err := c.orders.verify(ctx, c.bed); err != nil {
		return 0, err
	}
	c.out.done("all %d acknowledged records are there, once", c.ackedRecords())
	return 0, nil
}

func (c *cluster) ackedRecords() int { return c.load.Acked() + len(c.orders.ackedKeys) }

func (c *cluster) close() {
	if c.orders != nil {
		c.orders.process.Kill()
	}
	if c.consumer != nil {
		c.consumer.close()
	}
	if c.load != nil {
		c.load.Close()
	}
	if c.bed != nil {
		c.bed.Close()
	}
	if c.store != nil {
		c.store.close()
	}
}

// logs lists the log files, for an error.
func logs(dir string) string {
	brokers, _ := filepath.Glob(filepath.Join(dir, "run", "kafka", "*", "broker.log"))
	daemons, _ := filepath.Glob(filepath.Join(dir, "run", "*", "walbridge.log"))
	var s strings.Builder
	for _, path := range append(brokers, daemons...) {
		if info, err := os.Stat(path); err == nil && info.Size() > 0 {
			s.WriteString("\nlog: " + path)
		}
	}
	return s.String()
}
