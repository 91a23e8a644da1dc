//go:build integration

package relay_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/upload"
)

// TestFetchFromFollower checks that the replica selector directs consumers without client.rack to the broker in their
// own zone. The brokers run the agent but no daemons.
func TestFetchFromFollower(t *testing.T) {
	const topic, partitions, rate = "events", 6, 100
	agent, err := upload.AgentOption()
	require.NoError(t, err)
	c := startCluster(t, testbed.Config{
		Namespaces: true, Stock: true, Kafka: kafka.Config{Options: []string{agent}},
	})
	c.configureBrokers(t, setting("walbridge.subnets", c.Subnets()))
	require.NoError(t, c.CreateTopic(t.Context(), topic, partitions, nil))
	w := c.produce(t, load.SteadyConfig{
		Topic: topic, Partitions: partitions, Producers: partitions, Rate: rate, Bytes: 10_000,
	})
	// Every zone has a consumer, and the zone that loses its broker has one of each client library.
	failing := c.Zones[1]
	consumers := []*consumer{
		c.startProgram(t, "librdkafka", "consume.py", failing, topic),
		c.startProgram(t, "java", "Consume.java", failing, topic),
	}
	for _, z := range c.Zones {
		consumers = append(consumers, c.startFranzGo(t, z, topic))
	}
	awaitLocal := func(t *testing.T) {
		fixture.Eventually(t, "consumers fetch from their own zone", func(context.Context) error {
			return checkLocality(consumers, time.Second)
		})
	}
	awaitConsumed := func(t *testing.T, records int64) {
		for _, co := range consumers {
			fixture.Eventually(t, co.name+" catches up", func(context.Context) error {
				n := co.records.Load()
				return fixture.ErrorUnless(n >= records, "consumed %d of %d records", n, records)
			})
		}
	}
	awaitConsumed(t, 5*rate)
	for _, isEnabled := range []bool{false, true} {
		if isEnabled {
			c.configureBrokers(t, setting("walbridge.selector.enable", "true"))
			awaitLocal(t)
		}
		franz := consumers[len(consumers)-1]
		records, latency := franz.records.Load(), franz.latency.Load()
		err := checkLocality(consumers, map[bool]time.Duration{false: 5 * time.Second, true: 15 * time.Second}[isEnabled])
		require.Equal(t, isEnabled, err == nil, "all fetches are local: %v", err)
		t.Logf("selector %t: mean end-to-end latency %v", isEnabled, time.Duration((franz.latency.Load()-latency)/(franz.records.Load()-records)))
	}

	t.Run("status", func(t *testing.T) {
		s := c.clusterStatus(t)
		require.True(t, s.GetHealthy(), "%v", s)
		require.Positive(t, s.GetRelay().GetClients().GetPerSecond().GetConsumedAvoided(), "%v", s)
	})

	t.Run("local_broker_killed", func(t *testing.T) {
		failing.Broker.Kill()
		start := time.Now()
		w.awaitAcks(t, 5*rate)
		awaitConsumed(t, int64(w.Acked()))
		fixture.WallClockBound(t, "failover to other zones", time.Since(start), time.Minute)

		require.NoError(t, failing.Broker.Start(t.Context()))
		require.NoError(t, c.AwaitInSync(t.Context(), topic))
		start = time.Now()
		awaitLocal(t)
		fixture.WallClockBound(t, "return to the local broker", time.Since(start), 90*time.Second)
	})

	w.verify(t)
	records := w.awaitHighWatermark(t)
	awaitConsumed(t, records)
	for _, co := range consumers {
		assert.Equal(t, records, co.records.Load(), "records consumed by %s", co.name)
	}
}

// checkLocality returns an error unless each consumer receives 95% of its bytes from its own zone during the interval.
func checkLocality(consumers []*consumer, interval time.Duration) (err error) {
	localBefore, remoteBefore := map[*consumer]int64{}, map[*consumer]int64{}
	for _, co := range consumers {
		localBefore[co], remoteBefore[co] = co.host.Received()
	}
	time.Sleep(interval)
	for _, co := range consumers {
		local, remote := co.host.Received()
		local, remote = local-localBefore[co], remote-remoteBefore[co]
		if co.records.Load() == 0 || float64(local)/float64(max(1, local+remote)) < 0.95 {
			err = errors.Join(err, fmt.Errorf("%s received %d local and %d cross-AZ bytes", co.name, local, remote))
		}
	}
	return err
}

// consumer reads a topic from the beginning, on its own host.
type consumer struct {
	name    string
	host    *netns.Host
	records atomic.Int64
	// latency sums the nanoseconds from each record's timestamp to its arrival. Only franz-go measures it.
	latency atomic.Int64
}

func (c cluster) newConsumer(t *testing.T, library string, z *testbed.Zone) *consumer {
	host, err := c.Host(z)
	require.NoError(t, err)
	return &consumer{name: library + "-" + z.Name, host: host}
}

func (c cluster) startFranzGo(t *testing.T, z *testbed.Zone, topics ...string) *consumer {
	co := c.newConsumer(t, "franz-go", z)
	client, err := kgo.NewClient(append(c.Client(), kgo.Dialer(co.host.Dial), kgo.ConsumeTopics(topics...),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	repeat(t, func(int) error {
		client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			co.latency.Add(int64(time.Since(r.Timestamp)))
			co.records.Add(1)
		})
		return nil
	})
	return co
}

// clientProgram returns the command that runs a Java or Python program from testdata on a topic.
func (c cluster) clientProgram(t *testing.T, name, file, topic string, settings ...string) *process.Spec {
	spec := &process.Spec{Name: name, Log: filepath.Join(c.Dir, name+".log")}
	if filepath.Ext(file) == ".java" {
		libs, err := artifact.KafkaLibs(c.Zones[1].Broker.Version)
		require.NoError(t, err)
		spec.Path, spec.Args = "java", []string{"-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*")}
	} else {
		python, err := artifact.Librdkafka()
		require.NoError(t, err)
		spec.Path = python
	}
	spec.Args = slices.Concat(spec.Args, []string{filepath.Join("testdata", file), c.bootstrapServers(), topic}, settings)
	return spec
}

func (c cluster) bootstrapServers() string { return strings.Join(c.Testbed.Cluster.Addresses(), ",") }

func (c cluster) startProgram(t *testing.T, library, file string, z *testbed.Zone, topic string) *consumer {
	co := c.newConsumer(t, library, z)
	spec := c.clientProgram(t, co.name, file, topic)
	spec.Stdout, spec.Enter = co, co.host.Enter
	p, err := process.Start(*spec)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, p.ExitErr())
		p.Kill()
	})
	return co
}

// Write parses the output of a consumer program: the running record count, one per line.
func (co *consumer) Write(p []byte) (int, error) {
	for line := range strings.FieldsSeq(string(p)) {
		n, err := strconv.ParseInt(line, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("output of %s: %w", co.name, err)
		}
		co.records.Store(n)
	}
	return len(p), nil
}
