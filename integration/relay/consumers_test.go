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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/load"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	subnetsKey  = "walbridge.subnets"
	selectorKey = "walbridge.selector.enable"

	// selectorRate is the load of a selectorScenario, in records per second.
	selectorRate = 100
)

// testFetchFromFollower checks that the replica selector directs consumers without client.rack to the broker in their
// own zone.
func (c cluster) testFetchFromFollower(t *testing.T) {
	s := startSelectorScenario(t, c)
	require.Error(t, checkLocality(t, s.consumers, 2*selectorRate), "all fetches are local without the selector")
	s.enableSelector(t)
	require.NoError(t, checkLocality(t, s.consumers, 10*selectorRate))
	s.checkStatus(t)
	s.verify(t)
}

// selectorScenario is a loaded topic with a franz-go consumer in every zone. The follower zone also has a Java and a
// librdkafka consumer.
type selectorScenario struct {
	cluster
	producer  workload
	consumers []*consumer
}

// startSelectorScenario returns when all consumers receive records.
func startSelectorScenario(t *testing.T, c cluster) *selectorScenario {
	const topic, partitions = "events", 6
	require.NoError(t, c.CreateTopic(t.Context(), topic, partitions, nil))
	c.deleteOnCleanup(t, topic)
	s := &selectorScenario{cluster: c}
	s.producer = c.produce(t, load.SteadyConfig{
		Topic: topic, Partitions: partitions, Producers: partitions, Rate: selectorRate, Bytes: 10_000,
	})
	s.consumers = []*consumer{
		c.startProgram(t, "librdkafka", "consume.py", c.Zones[followerZone], topic),
		c.startProgram(t, "java", "Consume.java", c.Zones[followerZone], topic),
	}
	for _, z := range c.Zones {
		s.consumers = append(s.consumers, c.startFranzGo(t, z, topic))
	}
	s.awaitConsumed(t, selectorRate)
	return s
}

func (s *selectorScenario) enableSelector(t *testing.T) {
	s.configureBrokers(t, setting(selectorKey, "true"))
	s.awaitLocal(t)
}

func (s *selectorScenario) awaitLocal(t *testing.T) {
	fixture.Eventually(t, "consumers fetch from their own zone", func(context.Context) error {
		return checkLocality(t, s.consumers, selectorRate)
	})
}

func (s *selectorScenario) awaitConsumed(t *testing.T, records int64) {
	for _, co := range s.consumers {
		co.awaitRecords(t, records)
	}
}

func (s *selectorScenario) checkStatus(t *testing.T) {
	status := s.clusterStatus(t)
	require.True(t, status.GetHealthy(), "%v", status)
	require.Positive(t, status.GetRelay().GetClients().GetPerSecond().GetConsumedAvoided(), "%v", status)
}

// verify stops producing, and checks that every consumer has received each record once.
func (s *selectorScenario) verify(t *testing.T) {
	s.producer.verify(t)
	records := s.producer.awaitHighWatermark(t)
	s.awaitConsumed(t, records)
	for _, co := range s.consumers {
		assert.Equal(t, records, co.records.Load(), "records consumed by %s", co.name)
	}
}

// checkLocality waits until each consumer has received the given number of additional records. It returns an error
// unless each received 95% of its bytes from its own zone meanwhile.
func checkLocality(t *testing.T, consumers []*consumer, records int64) (err error) {
	before := map[*consumer]consumerCounters{}
	for _, co := range consumers {
		before[co] = co.counters()
	}
	for _, co := range consumers {
		co.awaitRecords(t, before[co].records+records)
	}
	for _, co := range consumers {
		after := co.counters()
		local := after.localBytes - before[co].localBytes
		crossAZ := after.crossAZBytes - before[co].crossAZBytes
		if float64(local)/float64(max(1, local+crossAZ)) < 0.95 {
			err = errors.Join(err, fmt.Errorf("%s received %d local and %d cross-AZ bytes", co.name, local, crossAZ))
		}
	}
	return err
}

// consumer reads a topic from the beginning, on its own host.
type consumer struct {
	name    string
	host    *netns.Host
	records atomic.Int64
}

// consumerCounters holds what a consumer has received so far.
type consumerCounters struct{ records, localBytes, crossAZBytes int64 }

func (co *consumer) counters() consumerCounters {
	local, crossAZ := co.host.Received()
	return consumerCounters{records: co.records.Load(), localBytes: local, crossAZBytes: crossAZ}
}

// awaitRecords waits until the consumer has received the given total of records.
func (co *consumer) awaitRecords(t *testing.T, total int64) {
	t.Helper()
	fixture.Eventually(t, co.name+" makes progress", func(context.Context) error {
		n := co.records.Load()
		return fixture.ErrorUnless(n >= total, "consumed %d of %d records", n, total)
	})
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
		co.records.Add(int64(client.PollFetches(t.Context()).NumRecords()))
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
