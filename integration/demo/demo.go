package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	// leaderID leads all partitions, so that even on a small machine it reaches the automatic routing threshold.
	leaderID = 1

	// Each record is one produce request and wakes three fetches. Large records keep the request rate low enough for
	// three brokers on two cores.
	bulkTopic       = "clicks"
	bulkPartitions  = 12
	bulkRecordBytes = 200_000
	// defaultBulkMBps is twice the automatic routing threshold of S3 Express.
	defaultBulkMBps = 6

	ordersTopic       = "orders"
	ordersPartitions  = 3
	ordersRecordBytes = 1000
	ordersRate        = 20 // records per second

	// warmUp is how long the load runs before anything is measured.
	warmUp = 8 * time.Second
)

// cluster holds the demo's brokers, object store and clients.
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

// runDemo runs the demo and returns its summary line.
func runDemo(ctx context.Context, opts options, out *progress) (summary string, err error) {
	defer out.clear()
	if err := checkPrerequisites(); err != nil {
		return "", err
	}
	dir, unlock, err := lockWorkDir(opts.workDir)
	if err != nil {
		return "", err
	}
	defer unlock()
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w%s", err, listLogs(dir))
		}
	}()
	c, err := start(ctx, dir, opts, out)
	if err != nil {
		return "", err
	}
	defer c.close()
	if err := c.runPhases(ctx, opts); err != nil {
		return "", err
	}
	if err := c.writeChart(filepath.Join(dir, "demo.svg"), opts.svg); err != nil {
		return "", err
	}
	if err := c.verify(ctx); err != nil {
		return "", err
	}
	c.close()
	if err := exportObjects(ctx, dir, c.bed); err != nil {
		return "", fmt.Errorf("export objects for inspection: %w", err)
	}
	before, after := beforeAfter(c.meter.phases)
	verdict := "ok"
	if savedFraction(before, after) < lowSaving {
		verdict = "low saving (see above)"
		out.logf("Walbridge saved less than %g %% of the cross-AZ traffic:", 100*lowSaving)
		for _, line := range c.diagnosis.explain(after, c.store.bulkMBps) {
			out.logf("  %s", line)
		}
	}
	return fmt.Sprintf("%s records=%d cross_az_before=%.2fMB/s cross_az_after=%.2fMB/s saved=%.1f%% lost=0",
		verdict, c.ackedRecords(), before.crossAZRate(), after.crossAZRate(), 100*savedFraction(before, after)), nil
}

// checkPrerequisites returns an error with the install command if the agent, Kafka or Java is missing.
func checkPrerequisites() error {
	_, agent := artifact.AgentJar()
	_, libs := artifact.KafkaLibs(kafka.Newest)
	_, java := artifact.Java()
	return cmp.Or(agent, libs, java)
}

// start starts the buckets, the daemons, the brokers and the load.
func start(ctx context.Context, dir string, opts options, out *progress) (_ *cluster, err error) {
	c := &cluster{out: out}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	out.setStatus("starting three buckets, three daemons and three brokers")
	if c.store, err = stores[opts.zones](ctx, dir); err != nil {
		return nil, err
	}
	c.store.bulkMBps = cmp.Or(c.store.bulkMBps, defaultBulkMBps)
	cfg := testbed.Config{
		Dir: filepath.Join(dir, "run"), Latency: latency.Express,
		Buckets: c.store.urls, Env: c.store.env, Relay: c.store.relay,
	}
	c.bed, err = testbed.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err := c.bed.CreateTopicLedBy(ctx, bulkTopic, bulkPartitions, leaderID); err != nil {
		return nil, err
	}
	if err := c.bed.CreateTopicLedBy(ctx, ordersTopic, ordersPartitions, leaderID); err != nil {
		return nil, err
	}
	out.logf("started three stock Kafka %s brokers in three zones; buckets: %s", kafka.Newest, c.store.name)
	if c.store.assumption != "" {
		out.logf("assumption: %s", c.store.assumption)
	}
	if c.orders, err = startJavaProducer(ctx, filepath.Join(dir, "run"), c.bed); err != nil {
		return nil, err
	}
	if c.consumer, err = startConsumer(c.bed); err != nil {
		return nil, err
	}
	c.load, err = load.StartSteady(load.SteadyConfig{
		Client: c.bed.Client(), Topic: bulkTopic, Partitions: bulkPartitions,
		Producers: bulkPartitions, Bytes: bulkRecordBytes, Acks: kgo.LeaderAck(),
		Rate: c.store.bulkMBps * 1e6 / bulkRecordBytes,
	})
	if err != nil {
		return nil, err
	}
	c.meter = &meter{bed: c.bed, load: c.load, consumer: &c.consumer.recorder, orders: &c.orders.recorder}
	out.logf("%s: %g MB/s with acks=1; %s: %d records/s from a default Java producer (acks=all)",
		bulkTopic, c.store.bulkMBps, ordersTopic, ordersRate)
	return c, nil
}

// runPhases runs the phases and prints a table row for each.
func (c *cluster) runPhases(ctx context.Context, opts options) error {
	const row = "%-21s %10s %17s %17s %17s"
	zone := c.bed.Zones[leaderID-1] // The leader's daemon writes to this zone's bucket.
	if err := c.measure(ctx, warmUp); err != nil {
		return err
	}
	c.out.logf(row, "latency: p50 / p99", "cross-AZ", ordersTopic+" producer", bulkTopic+" producer", bulkTopic+" consumer")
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
		if err := c.measure(ctx, opts.phase); err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
		s := sum(c.meter.phases[i].samples)
		c.out.logf(row, phase.name, fmt.Sprintf("%.1f MB/s", s.crossAZRate()), s.orders, s.bulk, s.consumer)
	}
	c.out.logf("%s; %s", c.diagnosis.route(bulkTopic), c.diagnosis.route(ordersTopic))
	c.out.logf("followers fetched %.1f MB through the store", float64(c.diagnosis.storedBytes())/1e6)
	return nil
}

// measure samples the load for the given time.
func (c *cluster) measure(ctx context.Context, length time.Duration) error {
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	for range length / sampleInterval {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		s := c.meter.sample()
		c.out.setStatus("%s", c.meter.sparkline())
		if err := errors.Join(c.bed.ExitErr(), c.orders.process.ExitErr()); err != nil {
			return err
		}
		if len(c.meter.phases) > 1 { // Walbridge is enabled.
			c.pollStatus(ctx, s.duration)
		}
	}
	return nil
}

// verify checks that the replicas are identical and contain every acknowledged record exactly once.
func (c *cluster) verify(ctx context.Context) error {
	c.out.setStatus("comparing the replicas")
	c.orders.process.Kill()
	stop, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := c.load.Stop(stop); err != nil {
		return fmt.Errorf("flush the producers: %w", errors.Join(err, c.bed.ExitErr()))
	}
	var size int64
	for _, topic := range []string{bulkTopic, ordersTopic} {
		bytes, err := c.bed.CompareReplicas(ctx, topic)
		if err != nil {
			return err
		}
		size += bytes
	}
	c.out.logf("all three replicas are identical (%d MB)", size/1e6)
	if err := errors.Join(c.load.Verify(ctx), c.orders.verify(ctx, c.bed)); err != nil {
		return err
	}
	c.out.logf("all %d acknowledged records were read back exactly once", c.ackedRecords())
	return nil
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

// listLogs returns one line per non-empty log file, for appending to an error.
func listLogs(dir string) string {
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
