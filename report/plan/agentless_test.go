package plan

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/server/cost"
)

// withoutAgents returns the example's cluster without agents. Each member's group reads the whole topic.
func withoutAgents(selector cluster.Selector, platform cluster.Platform, members map[string]cluster.Member) *Bill {
	env := example{}.environment()
	env.cluster.Platform = platform
	for id, broker := range env.cluster.Brokers {
		broker.Selector = selector
		env.cluster.Brokers[id] = broker
	}
	activity := cluster.Activity{Seconds: 1}
	for _, p := range env.cluster.Partitions {
		each := cluster.PartitionActivity{Records: 1}
		each.Flow = cluster.Flow{Topic: p.Topic, Number: p.Number, Leader: p.Leader, Replicas: p.Replicas, Bytes: p.Rate}
		for group, member := range members {
			member.Group = group
			each.Reads = append(each.Reads, cluster.Read{Member: &member, Bytes: p.Rate})
		}
		activity.Partitions = append(activity.Partitions, each)
	}
	env.agents = &ledger.Measurement{}
	env.agents.AddInterval(ledger.Interval{Brokers: ledger.Estimate(env.cluster, activity, subnets.Lookup{})})
	return newBill(env)
}

var groups = map[string]cluster.Member{"search": {ClientID: "rdkafka"}, "billing": {ClientID: "consumer-billing-1", Rack: "a"}}

func TestClientRackWithoutAgents(t *testing.T) {
	b := withoutAgents(cluster.SelectorNone, cluster.Platform{}, groups)
	require.Equal(t, "client_rack $360", b.savings())
	require.Equal(t, []string{Operators, "group search"}, b.Actions[0].Owners, "billing needs only the selector")
	for _, want := range []string{
		"costs $1,080, estimated", "rolling restart: " + kafkaSelectorSetting, "consumer group search, librdkafka: client.rack=<zone>",
		"before version 2.6.1, it stalls", "Consumers without a group are not included", "spread evenly: group search.",
	} {
		require.Contains(t, b.words(), want)
	}
	require.NotContains(t, b.words(), "walbridge.selector")
	require.Contains(t, b.AgentBenefit.Summary, "Its relay would also save up to $405 a month")
	require.Contains(t, b.AgentBenefit.Detail, "does not suit topics with transactions")

	b = withoutAgents(cluster.SelectorRackAware, cluster.Platform{}, groups)
	require.Equal(t, "client_rack $180", b.savings())
	require.Equal(t, []string{"group search"}, b.Actions[0].Owners)

	require.Contains(t, withoutAgents(cluster.SelectorUnknown, cluster.Platform{}, groups).words(), "Unless the brokers have this property already")
}

func TestSmallGroupsAddUp(t *testing.T) {
	members := map[string]cluster.Member{}
	for i := range 1200 {
		members[fmt.Sprintf("cache-%08x-bbfd-4b2d-9b5d-ab8dfbbd4bed", i)] = cluster.Member{ClientID: "rdkafka"}
	}
	b := withoutAgents(cluster.SelectorRackAware, cluster.Platform{}, members)
	require.Equal(t, "client_rack $216,000", b.savings())
	require.Equal(t, []string{"group cache"}, b.Actions[0].Owners)
	require.NotContains(t, b.words(), "more than was written")
}

func TestConnectIsRecognizedByItsMember(t *testing.T) {
	b := withoutAgents(cluster.SelectorRackAware, cluster.Platform{}, map[string]cluster.Member{"connect-s3": {ClientID: "connector-consumer-s3-0"}})
	require.Equal(t, []string{"consumer.client.rack=<zone>"}, b.Actions[0].Steps[0].Settings)
}

func TestUnconfirmedGroupsAreBesideTheTotal(t *testing.T) {
	env := example{}.environment()
	env.agents = &ledger.Measurement{}
	activity := cluster.Activity{Seconds: 1, Unconfirmed: map[string]float64{"mirrored-1": 100 * unit, "mirrored-2": 20 * unit, "idle": 0}}
	env.agents.AddPoll(ledger.Poll{Cluster: env.cluster, Activity: activity})
	b := newBill(env)
	require.Zero(t, b.Total.Now)
	require.Empty(t, b.Actions)
	require.Contains(t, b.words(), "up to $120 more, if they read here: group mirrored.")

	env = example{}.environment()
	env.agents.AddPoll(ledger.Poll{Cluster: env.cluster, Activity: activity})
	require.Empty(t, newBill(env).Unconfirmed, "the agents count every consumer")
}

func TestBiasesAreMarkedOnTheirRows(t *testing.T) {
	b := withoutAgents(cluster.SelectorRackAware, cluster.Platform{}, map[string]cluster.Member{"sink-1": {}, "search": {}})
	c := example{topic: cluster.TopicConfig{IsRecompressed: true}}.environment().cluster
	for _, found := range findBiases(c, cluster.Load{Shrinking: []string{"t"}, OldCommits: []string{"sink-1"}, HiddenRacks: []string{"search"}}) {
		b.markBias(found)
	}
	require.Equal(t, []string{"recompressed", "lost segments"}, b.Topics[0].Biases)
	for _, application := range b.Applications {
		require.Equal(t, map[string][]string{"sink": {"old commits"}}[application.Name], application.Biases, application.Name)
	}
	require.Contains(t, b.words(), "less certain for group sink (old commits)")
}

func TestManagedService(t *testing.T) {
	b := withoutAgents(cluster.SelectorNone, cluster.ManagedPlatform("Amazon MSK"), groups)
	require.Equal(t, "client_rack $360", b.savings())
	require.InDelta(t, 540, b.Total.Now, 1e-6, "replication is free")
	require.Contains(t, b.words(), "the cluster's configuration in Amazon MSK")
	require.NotRegexp(t, `server\.properties|kafka-\S+\.sh|relay|agent`, b.words())
	require.Nil(t, b.AgentBenefit)
	require.Empty(t, b.RelayOptions)
}

func TestPlatformFactsAreIndependent(t *testing.T) {
	b := withoutAgents(cluster.SelectorNone, cluster.Platform{ForbidsAgent: true}, groups)
	require.InDelta(t, 1080, b.Total.Now, 1e-6)
	require.Nil(t, b.AgentBenefit)

	b = withoutAgents(cluster.SelectorNone, cluster.Platform{IsReplicationFree: true}, groups)
	require.InDelta(t, 540, b.Total.Now, 1e-6)
	require.NotContains(t, b.AgentBenefit.Summary, "relay")
}

func TestUnseenConsumersAreUnknown(t *testing.T) {
	b := withoutAgents(cluster.SelectorNone, cluster.Platform{}, nil)
	require.True(t, b.IsLowerBound)
	require.Equal(t, ledger.Unknown, b.Directions[ledger.Consume].Basis)
	require.Equal(t, ledger.Unknown, b.Topics[0].Directions[ledger.Consume].Basis)
	require.Equal(t, ledger.Estimated, b.Directions[ledger.Produce].Basis)
}

func TestNoActionNeedsADisabledFeature(t *testing.T) {
	for name, want := range map[feature.Name]string{feature.Selector: "client_rack $540 relay $405", feature.Relay: "selector $540"} {
		b := example{disabled: feature.List{{Name: name, State: feature.Off, Reason: "Kafka 9.9.0 is untested"}}}.bill()
		require.Equal(t, want, b.savings())
		require.Contains(t, b.words(), "The "+feature.Title(name)+" cannot run on brokers 0, 1, 2, so no action uses it: Kafka 9.9.0 is untested")
		require.Equal(t, name == feature.Selector, b.action(KindClientRack).Steps != nil)
	}
}

func TestBillExplainsWhyTheAccountingIsOff(t *testing.T) {
	env := example{}.environment()
	env.agents = &ledger.Measurement{AccountingOff: map[int32]string{1: "Kafka 9.9.0 lacks the hook h"}}
	require.Contains(t, newBill(env).words(), "The agent counts no traffic on broker 1: Kafka 9.9.0 lacks the hook h.")
}

func TestNoBillReason(t *testing.T) {
	for want, racks := range map[string][]string{
		"costs nothing": {"eastus-1", "eastus-2"}, "in zone us-east-1a": {"us-east-1a", "us-east-1a"},
		"": {"", ""},
	} {
		c := cluster.Cluster{Brokers: map[int32]cluster.Broker{0: {Zone: racks[0]}, 1: {Zone: racks[1]}}}
		cloud, _ := cost.ListPrices().Detect(c.Zones())
		require.Contains(t, NoBillReason(c, cloud), want)
		require.Equal(t, want == "", NoBillReason(c, cloud) == "")
	}
}

// A cluster looks like this during the rolling restart that sets broker.rack.
func TestBrokerWithoutRackMayBeInAnotherZone(t *testing.T) {
	c := cluster.Cluster{Brokers: map[int32]cluster.Broker{0: {Zone: "us-east-1a"}, 1: {}}}
	cloud, _ := cost.ListPrices().Detect(c.Zones())
	require.Empty(t, NoBillReason(c, cloud))

	report := NewReport(Input{Cluster: c, Cloud: cloud, Traffic: &ledger.Measurement{}})
	require.Contains(t, report.Bill.words(), "The cost of broker 1 is unknown, because broker.rack is not set there.")
}

func TestOverridePrices(t *testing.T) {
	cloud, err := cost.ListPrices().Cloud("aws-us-east-1")
	require.NoError(t, err)
	OverridePrices(cloud, cost.Regional, cost.Prices{cost.CrossZone: {USD: 1}, cost.Writes: {USD: 2}})
	for class, write := range map[cost.Class]float64{cost.Zonal: 0.00113, cost.Regional: 2} {
		require.Equal(t, 1.0, cloud.Prices[class][cost.CrossZone].USD, class)
		require.Equal(t, write, cloud.Prices[class][cost.Writes].USD, class)
	}
}
