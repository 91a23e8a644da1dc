//go:build integration && release

package relay_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/internal/sleep"
)

const (
	// The relative errors allowed between the estimated total and the packet counters.
	toleranceWithSubnets    = 0.15
	toleranceWithoutSubnets = 0.25

	burstPeriod = 4 * time.Second
	// estimateDuration is a multiple of burstPeriod, so that the measurements before and after the action have the same load.
	estimateDuration = 5 * burstPeriod
)

// TestEstimateWithoutAgent compares the estimate for stock brokers with the packets between the zones. It then takes the action
// that sets client.rack, and measures its effect. The members commit at their default interval, except for a sink. The group
// "audit" uses KIP-848 and has a rack. Two more groups have only offsets, which nobody reads.
func TestEstimateWithoutAgent(t *testing.T) {
	c := &billedCluster{
		cluster: startCluster(t, testbed.Config{Stock: true, Namespaces: true, MTU: 9001}),
		prices:  newScaledPrices(t),
		hosts:   map[string][]*netns.Host{},
	}
	for _, topic := range []string{"orders", "clicks"} {
		require.NoError(t, c.CreateTopic(t.Context(), topic, 6, nil))
	}
	c.startCopyingOffsets(t, "orders", "mirrored-1", "mirrored-2")
	// The sink's member will not commit for an hour.
	fixture.Eventually(t, "the sink has offsets", func(ctx context.Context) error { return c.copyOffsets(ctx, "orders", "sink") })
	a, b, third := c.Zones[0], c.Zones[1], c.Zones[2]
	members := []*member{
		c.startMember(t, "Member.java", "billing", "orders", a),
		c.startMember(t, "Member.java", "billing", "orders", b),
		c.startMember(t, "Member.java", "audit", "clicks", third, "group.protocol=consumer", "client.rack="+third.Name),
		c.startMember(t, "member.py", "indexer", "clicks", b),
		c.startMember(t, "member.py", "indexer", "clicks", third),
		c.startMember(t, "member.py", "archiver", "orders", a),
		c.startMember(t, "Member.java", "sink", "orders", third, "auto.commit.interval.ms=3600000"),
	}
	c.startFleet(t, fleetConfig{
		topic: "orders", clientIDs: podNames("checkout", 30), recordsPerSecond: 30, value: randomValue(20_000),
		dialers: []dialer{c.addHost(t, "produce", a).Dial, c.addHost(t, "produce", b).Dial},
	})
	c.startBursts(t, "clicks", c.addHost(t, "produce", third))
	awaitMembers(t, members)
	c.awaitCommits(t, "billing", "audit", "indexer", "archiver")

	before := c.measureEstimates(t)
	require.Equal(t, "estimated", before.Bill.Total.Basis)
	assert.Positive(t, before.Bill.clientDollars("sink"))
	assert.Positive(t, before.Bill.clientDollars("audit"), "its rack has no effect without a selector")
	require.Equal(t, []string{"client_rack"}, before.Bill.kinds())
	c.restartBrokers(t, before.Bill.Actions[0])
	for _, m := range members {
		m.restart(settings(before.Bill.Actions, m.group, m.zone))
	}
	fixture.Eventually(t, "the members read in their own zones", func(ctx context.Context) error { return checkMembersLocal(ctx, members) })

	after := c.measureEstimates(t)
	assertNear(t, "predicted saving", before.dollars-after.dollars, before.Bill.Actions[0].Saved, predictionTolerance)
	assert.Zero(t, after.Bill.clientDollars("audit"))
	assert.Empty(t, after.Bill.Actions)
	assert.Empty(t, after.Bill.WrongRacks)

	t.Run("reassignment", func(t *testing.T) {
		archiveBytes := c.createArchive(t)
		m := c.measureDuring(t, 3*burstPeriod, func() { c.moveArchive(t) }, "--subnets", c.Subnets())
		assertNear(t, "moved bytes", archiveBytes, m.Bill.oneTimeBytes(), directionTolerance)
		assertNear(t, "total during the reassignment", after.visibleRate(), m.Bill.Total.Rate, toleranceWithSubnets)
	})
}

// measureEstimates runs the report with and without --subnets at the same time, and checks both totals. It returns the
// measurement with --subnets.
func (c *billedCluster) measureEstimates(t *testing.T) measurement {
	t.Helper()
	time.Sleep(time.Until(time.Now().Truncate(burstPeriod).Add(burstPeriod * 3 / 2))) // No burst is at an edge of the measurement.
	var withoutSubnets report
	var running sync.WaitGroup
	running.Go(func() {
		var output json.RawMessage
		c.runSavings(t, &output, estimateDuration)
		assert.NoError(t, json.Unmarshal(output, &withoutSubnets))
	})
	m := c.measure(t, estimateDuration, "--subnets", "walbridge.subnets=["+c.Subnets()+"]")
	running.Wait()

	t.Logf("bytes per second: counted %v, estimated %+v", m.rates, m.Bill.Directions)
	assertNear(t, "total with subnets", m.visibleRate(), m.Bill.Total.Rate, toleranceWithSubnets)
	assertNear(t, "total without subnets", m.visibleRate(), withoutSubnets.Bill.Total.Rate, toleranceWithoutSubnets)
	assert.Empty(t, m.Bill.OneTime, "bursts are not one-time traffic")
	assert.Equal(t, []struct{ Application string }{{"mirrored"}}, m.Bill.Unconfirmed)
	for _, application := range m.Bill.Applications {
		assert.NotEqual(t, "mirrored", application.Application, "an idle copy adds nothing to the total")
	}
	return m
}

// copyOffsets commits the end of a topic for a group without members, as MirrorMaker 2 does on a standby cluster.
func (c *billedCluster) copyOffsets(ctx context.Context, topic, group string) error {
	ends, err := c.Admin().ListEndOffsets(ctx, topic)
	if err != nil {
		return err
	}
	return c.Admin().CommitAllOffsets(ctx, group, ends.Offsets())
}

// startCopyingOffsets calls copyOffsets every second.
func (c *billedCluster) startCopyingOffsets(t *testing.T, topic string, groups ...string) {
	for _, group := range groups {
		repeat(t, func(int) error {
			_ = c.copyOffsets(t.Context(), topic, group) // It can fail during the rolling restart.
			return sleep.For(t.Context(), time.Second)
		})
	}
	c.awaitCommits(t, groups...)
}

// awaitCommits waits until each group has committed an offset.
func (c *billedCluster) awaitCommits(t *testing.T, groups ...string) {
	for _, group := range groups {
		fixture.Eventually(t, group+" has committed", func(ctx context.Context) error {
			offsets, err := c.Admin().FetchOffsets(ctx, group)
			return fixture.ErrorUnless(len(offsets) > 0, "no offsets: %v", err)
		})
	}
}

// startBursts produces 2.4 MB at every multiple of burstPeriod.
func (c *billedCluster) startBursts(t *testing.T, topic string, host *netns.Host) {
	client, err := kgo.NewClient(append(c.Client(), kgo.Dialer(host.Dial), kgo.DefaultProduceTopic(topic))...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	repeat(t, func(int) error {
		err := sleep.For(t.Context(), time.Until(time.Now().Truncate(burstPeriod).Add(burstPeriod)))
		for range 240 {
			client.Produce(t.Context(), &kgo.Record{Key: randomValue(8)(), Value: randomValue(10_000)()}, nil)
		}
		return err
	})
}

// restartBrokers adds the broker properties in an action's steps with a rolling restart, and restores the preferred leaders.
func (c *billedCluster) restartBrokers(t *testing.T, printed action) {
	properties := settings([]action{printed}, "", "")
	require.NotEmpty(t, properties)
	for _, z := range c.Zones {
		for _, property := range properties {
			key, value, _ := strings.Cut(property, "=")
			z.Broker.Properties[key] = value
		}
		require.NoError(t, z.Broker.Stop(fixture.Deadline(t, 2*time.Minute)))
		require.NoError(t, z.Broker.Start(t.Context()))
		for _, topic := range []string{"orders", "clicks", "__consumer_offsets"} {
			require.NoError(t, c.AwaitInSync(t.Context(), topic))
		}
	}
	fixture.Eventually(t, "the preferred replicas lead", func(ctx context.Context) error {
		topics, err := c.Admin().ListTopics(ctx)
		if err != nil {
			return err
		}
		_, err = c.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, topics.TopicsSet())
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader != p.Replicas[0] {
				err = fmt.Errorf("broker %d leads %s-%d", p.Leader, p.Topic, p.Partition)
			}
		})
		return err
	})
}

// member is a member of a consumer group, on its own host.
type member struct {
	group, zone string
	host        *netns.Host
	// ownSettings are those with which the member has started.
	ownSettings []string
	stdin       io.Writer
}

// startMember runs a program from testdata.
func (c *billedCluster) startMember(t *testing.T, program, group, topic string, z *testbed.Zone, ownSettings ...string) *member {
	stdin, writer, err := os.Pipe()
	require.NoError(t, err)
	defer stdin.Close()
	m := &member{group: group, zone: z.Name, host: c.addHost(t, "consume", z), ownSettings: ownSettings, stdin: writer}
	spec := c.clientProgram(t, group+"-"+z.Name, program, topic)
	spec.Stdin, spec.Enter = stdin, m.host.Enter
	p, err := process.Start(*spec)
	require.NoError(t, err)
	t.Cleanup(func() { p.Kill(); _ = writer.Close() })
	m.restart(nil)
	return m
}

func (m *member) restart(printed []string) {
	fmt.Fprintln(m.stdin, strings.Join(slices.Concat([]string{"group.id=" + m.group}, m.ownSettings, printed), " "))
}

// awaitMembers waits until every member has received records.
func awaitMembers(t *testing.T, members []*member) {
	fixture.Eventually(t, "all members consume", func(context.Context) error {
		for _, m := range members {
			local, remote := m.host.Received()
			if local+remote < 1e6 {
				return fmt.Errorf("%s in %s has received %d bytes", m.group, m.zone, local+remote)
			}
		}
		return nil
	})
}

// checkMembersLocal returns an error unless every member receives records during the next burst, and 95 % of them from its zone.
func checkMembersLocal(ctx context.Context, members []*member) error {
	var before []consumerCounters
	for _, m := range members {
		local, remote := m.host.Received()
		before = append(before, consumerCounters{localBytes: local, crossAZBytes: remote})
	}
	if err := sleep.For(ctx, burstPeriod); err != nil {
		return err
	}
	for i, m := range members {
		local, remote := m.host.Received()
		local -= before[i].localBytes
		remote -= before[i].crossAZBytes
		if local < 200e3 || float64(local) < 0.95*float64(local+remote) {
			return fmt.Errorf("%s in %s has received %d local and %d cross-AZ bytes", m.group, m.zone, local, remote)
		}
	}
	return nil
}
