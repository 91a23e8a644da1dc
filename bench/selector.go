package main

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

const (
	wideTopic, widePartitions = "wide", 200
	// selectorInterval gives 30 records per second.
	selectorInterval = time.Second / 30
	selectorDuration = 4 * time.Second
)

// selectorLatency measures how much later a consumer on a follower receives each record than one on the leader.
func (c *cluster) selectorLatency(t *trial) (row Row) {
	t.scope(func(t *trial) {
		onLeader := c.startZonedConsumer(t, c.Zones[0], probeTopic)
		onFollower := c.startZonedConsumer(t, c.Zones[1], probeTopic)
		c.startProbe(t, selectorInterval)
		c.setSelector(t, true, onFollower)
		t.sleep(selectorDuration)

		onLeader.take()
		onFollower.take()
		w := c.observe(t, nil, func() { t.sleep(2 * selectorDuration) })
		early, late := onLeader.take(), onFollower.take()
		var added []float64
		for record, receivedAt := range late {
			if first, ok := early[record]; ok {
				added = append(added, millis(receivedAt.Sub(first)))
			}
		}
		require.NotEmpty(t, added)
		row = Row{Name: "clients.selector_added_p50", Unit: "ms", Value: median(added), Busy: w.busy, Note: "30 records/s"}
	})
	return row
}

// selectorCPU compares the leader's CPU use with and without the selector, with a consumer in each follower's zone.
func (c *cluster) selectorCPU(t *trial) Row {
	c.createTopic(t, wideTopic, widePartitions, nil)
	consumers := []*zonedConsumer{c.startZonedConsumer(t, c.Zones[1], wideTopic), c.startZonedConsumer(t, c.Zones[2], wideTopic)}
	c.startProducer(t, &producer{
		topic: wideTopic, partitions: widePartitions, batch: recordBatch(1), acksMode: kgo.AllISRAcks(), interval: selectorInterval,
	})
	leader := c.Zones[0].Broker.PID()
	leaderCPU := func() time.Duration {
		used, err := process.CPUTime(leader)
		require.NoError(t, err)
		return used - compilerTime(t, leader)
	}
	measure := func(isEnabled bool) (w measurement) {
		c.setSelector(t, isEnabled, consumers...)
		before := leaderCPU()
		w = c.observe(t, nil, func() { t.sleep(selectorDuration) })
		w.brokerCPU = leaderCPU() - before
		return w
	}
	interleave(1, true, false, measure) // It warms up both paths.
	enabled, disabled := interleave(3, true, false, measure)
	brokerCores := func(w measurement) float64 { return w.brokerCPU.Seconds() / w.seconds }
	row := compareMeasurements("clients.selector_cpu", "cores", enabled, disabled, brokerCores)
	row.Note = "the leader, with 200 partitions and 30 records/s"
	return row
}

// setSelector returns when the consumers, which must be in the followers' zones, have received records only from the
// expected side for two seconds.
func (c *cluster) setSelector(t *trial, isEnabled bool, consumers ...*zonedConsumer) {
	enable := kafka.Setting("walbridge.selector.enable", strconv.FormatBool(isEnabled))
	require.NoError(t, kafka.Configure(t.ctx, c.Admin(), []kadm.AlterConfig{enable}))
	for _, co := range consumers {
		require.NoError(t, await.Until(t.ctx, 2*time.Minute, "a consumer has moved", func(context.Context) error {
			return co.checkSettled(isEnabled, 2*time.Second)
		}))
	}
}

type recordID struct {
	partition int32
	offset    int64
}

// zonedConsumer records when it receives each record, and from which kind of replica.
type zonedConsumer struct {
	mu       sync.Mutex
	received map[recordID]time.Time
	// lastFromLeader and lastFromFollower are the times of the latest batches.
	lastFromLeader, lastFromFollower time.Time
}

func (c *cluster) startZonedConsumer(t *trial, z *testbed.Zone, topic string) *zonedConsumer {
	co := &zonedConsumer{received: map[recordID]time.Time{}}
	client, err := kgo.NewClient(append(c.Client(), kgo.ConsumeTopics(topic), kgo.Rack(z.Name), kgo.WithHooks(co))...)
	require.NoError(t, err)
	t.stopWith(client.Close)
	t.background(func(running context.Context) error {
		for running.Err() == nil {
			client.PollFetches(running).EachRecord(co.receive)
		}
		return nil
	})
	return co
}

func (co *zonedConsumer) receive(r *kgo.Record) {
	co.mu.Lock()
	defer co.mu.Unlock()
	co.received[recordID{r.Partition, r.Offset}] = time.Now()
}

// OnFetchBatchRead implements [kgo.HookFetchBatchRead].
func (co *zonedConsumer) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	co.mu.Lock()
	defer co.mu.Unlock()
	if broker.NodeID == 1 {
		co.lastFromLeader = time.Now()
	} else {
		co.lastFromFollower = time.Now()
	}
}

// checkSettled returns an error unless the batches of a period came only from followers, or only from the leader.
func (co *zonedConsumer) checkSettled(onFollower bool, period time.Duration) error {
	co.mu.Lock()
	defer co.mu.Unlock()
	expected, other := co.lastFromLeader, co.lastFromFollower
	if onFollower {
		expected, other = other, expected
	}
	if expected.Sub(other) < period {
		return errors.New("it has recently fetched from the other side")
	}
	return nil
}

// take returns the records since the last call.
func (co *zonedConsumer) take() (received map[recordID]time.Time) {
	co.mu.Lock()
	defer co.mu.Unlock()
	received, co.received = co.received, map[recordID]time.Time{}
	return received
}
