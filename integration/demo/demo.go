package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/cost"
)

const (
	bulkTopic = "clicks"
	// modeledMBps gives each leader a third more than the minimum rate of S3 Express. The demo runs a fraction of it: see
	// loadScale.
	modeledMBps    = 12
	bulkMBps       = 1.0 * modeledMBps / loadScale
	bulkPartitions = 6
	// bulkRecordBytes is what a leader receives in one upload interval of 25 ms at the modeled rate.
	bulkRecordBytes = 100_000

	ordersTopic       = "orders"
	ordersPartitions  = 3
	ordersRecordBytes = 1000
	ordersRate        = 10 // records per second

	// warmUpRecords are sent first, one per request. A JVM compiles a method after 200 calls, which would otherwise take each
	// broker a minute at ordersRate, so that the row of stock Kafka would look slower than it is.
	warmUpRecords = 1500

	// warmUp is how long the load runs before anything is measured.
	warmUp = 8 * time.Second
	// settleTime is how long a setting gets to take effect, and phaseLength how long its effect is measured.
	settleTime  = 4 * time.Second
	phaseLength = 8 * time.Second
	// relaySettleTime also lets the brokers compile the relay's code, and the daemons open their connections.
	relaySettleTime = 12 * time.Second
	// lowSaving is the percentage of the bill below which the demo prints the status.
	lowSaving = 70
)

// These are the indexes of three phases. Stock Kafka also offers the steps up to the selector.
const (
	stockPhase    = 0
	selectorPhase = 2
	relayPhase    = 3
)

// cluster holds the demo's brokers, object store and clients.
type cluster struct {
	bed     *testbed.Testbed
	store   *store
	load    *load.Steady
	clients zonedClients
	orders  *javaProducer
	// scale is the modeled load, divided by the load that runs; see loadScale.
	scale float64
	// prices are the list prices.
	prices cost.Prices
	// pricesFile has the prices for the daemons and the report; see scaleRequestPrices.
	pricesFile string
	// startedAt is the start of the first phase.
	startedAt time.Time
	// The time and the counters of the last sample.
	sampledAt time.Time
	crossAZ   [3]int64
	buckets   cost.Usage
	idle      time.Duration
}

// runDemo runs the demo on the named store, writes the chart and the report to workDir, and returns its summary line.
func runDemo(ctx context.Context, workDir, store string) (summary string, err error) {
	if workDir, err = filepath.Abs(workDir); err != nil {
		return "", err
	}
	if err := os.MkdirAll(workDir, 0o755); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(workDir, "")
	if err != nil {
		return "", err
	}
	err = withCluster(ctx, dir, func(c *cluster) error {
		c.scale = loadScale
		if err := c.start(ctx, dir, stores[store]); err != nil {
			return err
		}
		if err := c.startDemoLoad(ctx, dir); err != nil {
			return err
		}
		summary, err = c.demonstrate(ctx, workDir)
		return err
	})
	return summary, err
}

// withCluster passes a new cluster to use, and then stops all of its processes. It deletes dir, unless use has failed.
func withCluster(ctx context.Context, dir string, use func(*cluster) error) error {
	defer showf("")
	c := &cluster{}
	err := use(c)
	c.close()
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w\nthe logs are in %s", err, dir)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// demonstrate runs all phases, writes the chart and the report to workDir, and returns the summary line.
func (c *cluster) demonstrate(ctx context.Context, workDir string) (string, error) {
	phases, err := c.runPhases(ctx, filepath.Join(workDir, "bill.html"))
	if err != nil {
		return "", err
	}
	result := outcomeOf(phases, relayPhase, c.prices)
	verdict := "ok"
	if result.savedPercent() < lowSaving {
		status, _ := c.walbridge(ctx, "status", "--cluster").CombinedOutput() // It exits with 1 if the relay is failing.
		logf("the saving is below %d %%:\n%s", lowSaving, status)
		verdict = fmt.Sprintf("low saving (the CPU was %.0f %% busy; without spare CPU, followers fall back to direct replication)",
			phases[relayPhase].sum().busyPercent())
	}
	chart := filepath.Join(workDir, "demo.svg")
	if err := os.WriteFile(chart, []byte(drawChart(c.store.name, phases, c.prices)), 0o644); err != nil {
		return "", err
	}
	if err := c.verify(ctx); err != nil {
		return "", err
	}
	c.clients.close()
	restored, err := c.runBackupPhase(ctx)
	if err != nil {
		return "", fmt.Errorf("synchronous backup: %w", err)
	}
	logf("the chart and the report are %s and bill.html next to it", chart)
	logf("a month at %d MB/s costs $%.0f on stock Kafka; with KIP-1123 and Walbridge, $%.0f of cross-AZ traffic plus $%.0f for the buckets",
		modeledMBps, result.before.total(), result.after.crossAZ, result.after.buckets)
	withoutRelay := outcomeOf(phases, selectorPhase, c.prices).saved()
	logf("stock Kafka also offers $%.0f of the saving, with KIP-1123 and client.rack in every consumer; the relay saves the other $%.0f",
		withoutRelay, result.saved()-withoutRelay)
	return fmt.Sprintf("%s records=%d lost=0 saved=%.0f%% net_saving=$%.0f/month", verdict, c.ackedRecords()+restored,
		result.savedPercent(), result.saved()), nil
}

// start starts the buckets, the daemons, the brokers and the consumers.
func (c *cluster) start(ctx context.Context, dir string, startStore storeStarter) (err error) {
	showf("starting three buckets, three daemons and three brokers")
	process.RaisePriority() // Otherwise the brokers would have a higher priority than the store's server.
	if c.store, err = startStore(ctx, dir); err != nil {
		return err
	}
	if c.prices, err = listPrices(); err != nil {
		return err
	}
	c.pricesFile = filepath.Join(dir, "scaled-prices.yaml")
	if err = writePrices(c.pricesFile, scaleRequestPrices(c.prices, c.scale)); err != nil {
		return err
	}
	relay := map[string]string{"prices": c.pricesFile}
	maps.Copy(relay, c.store.relay)
	c.bed, err = testbed.Start(ctx, testbed.Config{
		Dir: dir, Latency: latency.Express, ZonesDir: c.store.dir, Buckets: c.store.urls, Env: c.store.env, Relay: relay,
	})
	if err != nil {
		return err
	}
	c.clients.bed = c.bed
	err = errors.Join(c.configure(ctx, "walbridge.subnets", c.bed.Subnets()),
		c.bed.CreateTopic(ctx, bulkTopic, bulkPartitions, nil), c.clients.setProducers(false), c.clients.startConsumers(ctx))
	if err != nil {
		return err
	}
	logf("started three stock Kafka %s brokers in three zones, at %s; buckets: %s", kafka.Newest, c.bed.Cluster.Addresses()[0], c.store.name)
	if c.store.assumption != "" {
		logf("assumption: %s", c.store.assumption)
	}
	return nil
}

// startBulkLoad produces to the bulk topic, at the cluster's scale.
func (c *cluster) startBulkLoad() (err error) {
	c.load, err = load.StartSteady(load.SteadyConfig{
		Client: c.bed.Client(), Produce: c.clients.produce, Topic: bulkTopic, Partitions: bulkPartitions, Producers: 12,
		Bytes: bulkRecordBytes, Acks: kgo.AllISRAcks(), Rate: modeledMBps / c.scale * 1e6 / bulkRecordBytes,
	})
	return err
}

// startDemoLoad starts the producers of the demo's two topics.
func (c *cluster) startDemoLoad(ctx context.Context, dir string) (err error) {
	showf("starting the producers")
	if err := c.bed.CreateTopic(ctx, ordersTopic, ordersPartitions, nil); err != nil {
		return err
	}
	if c.orders, err = startJavaProducer(ctx, dir, c.bed); err != nil {
		return err
	}
	logf("%s: %g MB/s with acks=all to three consumer groups that set no rack; %s: %d records/s from a default Java producer (acks=all)",
		bulkTopic, bulkMBps, ordersTopic, ordersRate)
	logf("scale: this is 1/%d of the modeled %d MB/s and of its uploads, so that two cores have headroom", loadScale, modeledMBps)
	return c.startBulkLoad()
}

func (c *cluster) configure(ctx context.Context, key, value string) error {
	return kafka.Configure(ctx, c.bed.Admin(), []kadm.AlterConfig{kafka.Setting(key, value)})
}

// walbridge returns a command that queries the cluster.
func (c *cluster) walbridge(ctx context.Context, args ...string) *exec.Cmd {
	binary, _ := artifact.Daemon() // The daemons are running from it.
	return exec.CommandContext(ctx, binary, append(args, "--bootstrap-server", c.bed.Cluster.Addresses()[0])...)
}

// step is a change, and the phase that it starts.
type step struct {
	name string
	// settle is how long the change takes to have its effect.
	settle time.Duration
	apply  func() error
}

// runPhases prints a table row for each phase. During the first, it measures the bill.
func (c *cluster) runPhases(ctx context.Context, reportFile string) (phases []phase, err error) {
	const row = "%-24s %8v %10v %8v %16v %16v %16v %9v"
	report, err := os.Create(reportFile)
	if err != nil {
		return nil, err
	}
	defer report.Close()
	savings := c.walbridge(ctx, "savings", "--cloud", priceList, "--prices", c.pricesFile,
		"--for", (phaseLength - 2*time.Second).String(), "--output", "html")
	savings.Stdout = report
	if _, err := c.measure(ctx, "warming up", warmUp); err != nil {
		return nil, err
	}
	c.startedAt = c.sampledAt
	logf("%-24s %28s %50s", "", "cross-AZ MB/s", "latency: p50 / p99")
	logf(row, "", directions[0], directions[1], directions[2], ordersTopic+" producer", bulkTopic+" producer", bulkTopic+" consumer", "CPU busy")
	for _, next := range []step{
		{"stock settings", 0, savings.Start},
		{"+ KIP-1123 producers", settleTime, func() error { return errors.Join(savings.Wait(), c.clients.setProducers(true)) }},
		{"+ replica selector", settleTime, func() error { return c.configure(ctx, "walbridge.selector.enable", "true") }},
		{"+ relay", relaySettleTime, func() error { return c.enableRelay(ctx) }},
		{"one bucket lost", 0, func() error { return c.store.lose(c.bed.Zones[0]) }},
	} {
		p, err := c.runPhase(ctx, next)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", next.name, errors.Join(err, c.bed.ExitErr()))
		}
		s := p.sum()
		rate := func(i int) string { return fmt.Sprintf("%.2f", s.rate(i, i+1)) }
		logf(row, p.name, rate(0), rate(1), rate(2), s.orders, s.bulk, s.consumer, fmt.Sprintf("%.0f %%", s.busyPercent()))
		phases = append(phases, p)
	}
	logf("KIP-1123 is Kafka's own rack-aware partitioning")
	logf("each setting is measured after it has taken effect; the last row includes the moment at which the bucket fails")
	return phases, c.logRoutes(ctx)
}

// enableRelay applies the two settings of KIP-1176.
func (c *cluster) enableRelay(ctx context.Context) error {
	return errors.Join(
		c.configure(ctx, "remote.log.wal.storage.system.enable", "true"),
		kafka.ConfigureTopic(ctx, c.bed.Admin(), bulkTopic, kafka.Setting("remote.wal.storage.enable", "true")))
}

func (c *cluster) runPhase(ctx context.Context, s step) (p phase, err error) {
	p.name = s.name
	if err = s.apply(); err != nil {
		return p, err
	}
	if p.transition, err = c.measure(ctx, s.name, s.settle); err != nil {
		return p, err
	}
	p.settled, err = c.measure(ctx, s.name, phaseLength)
	return p, err
}

// measure samples the load for the given time, and shows the progress under the label.
func (c *cluster) measure(ctx context.Context, label string, length time.Duration) (samples []sample, err error) {
	for range length / sampleInterval {
		if err := errors.Join(sleep.For(ctx, sampleInterval), c.bed.ExitErr(), c.orders.process.ExitErr()); err != nil {
			return nil, err
		}
		s, err := c.sample(ctx)
		if err != nil {
			return nil, err
		}
		samples = append(samples, s)
		showf("         %s: %.2f MB/s cross-AZ", label, s.rate(0, 3))
	}
	return samples, nil
}

// logRoutes prints what the first broker reports about the topics that it leads.
func (c *cluster) logRoutes(ctx context.Context) error {
	status, err := c.bed.Zones[0].Status(ctx)
	for _, r := range status.GetRelay().GetRoutes() {
		if r.GetTopic() == bulkTopic || r.GetTopic() == ordersTopic {
			logf("%s: %s (%s)", r.GetTopic(), map[bool]string{true: "relayed", false: "direct"}[r.GetRelayed()], r.GetReason())
		}
	}
	logf("broker 1's followers fetched %.1f MB through the buckets", float64(status.GetRelay().GetSavings().GetAvoidedBytes())/1e6)
	return err
}

// verify checks that the replicas are identical and contain every acknowledged record exactly once.
func (c *cluster) verify(ctx context.Context) error {
	showf("comparing the replicas")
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
	logf("all three replicas are identical (%d MB)", size/1e6)
	if err := errors.Join(c.load.Verify(ctx), c.orders.verify(ctx, c.bed)); err != nil {
		return err
	}
	logf("all %d acknowledged records were read back exactly once", c.ackedRecords())
	return nil
}

func (c *cluster) ackedRecords() int { return c.load.Acked() + len(c.orders.ackedKeys) }

func (c *cluster) close() {
	if c.orders != nil {
		c.orders.process.Kill()
	}
	if c.load != nil {
		c.load.Close()
	}
	c.clients.close()
	if c.bed != nil {
		c.bed.Close()
		for _, b := range c.bed.Cluster.Brokers {
			_ = os.RemoveAll(b.LogDirs[0]) // They hold hundreds of megabytes.
		}
	}
	if c.store != nil {
		c.store.close()
	}
}
