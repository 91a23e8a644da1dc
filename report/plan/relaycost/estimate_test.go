package relaycost_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/plan/relaycost"
	"github.com/walbridge/walbridge/server/cost"
)

// example returns an RF=3 cluster in three zones, given the rate of each topic. Each broker replicates to all brokers in the
// other zones.
func example(brokers int32, rates map[string]float64) cluster.Cluster {
	c := cluster.Cluster{Brokers: map[int32]cluster.Broker{}}
	for id := range brokers {
		c.Brokers[id] = cluster.Broker{Zone: fmt.Sprint("zone-", id%3)}
	}
	for name, rate := range rates {
		for leader := range brokers {
			for i := int32(0); i < brokers; i += 3 {
				c.Partitions = append(c.Partitions, cluster.Partition{
					Topic: name, Leader: leader, Replicas: []int32{leader, (leader + i + 1) % brokers, (leader + i + 2) % brokers},
					Rate: rate / float64(brokers) / float64(brokers/3),
				})
			}
		}
	}
	return c
}

// recommend returns the estimate of each setup.
func recommend(c cluster.Cluster, cloud cost.Cloud, measured *relaycost.Latencies) (all []relaycost.Estimate) {
	for _, setup := range relaycost.Setups(cloud, measured) {
		all = append(all, setup.Recommended(c))
	}
	return all
}

func savingTopics(e relaycost.Estimate) (topics []string) {
	for key := range e.SavedShare {
		topics = append(topics, key.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

func aws(t *testing.T) cost.Cloud {
	cloud, err := cost.ListPrices().Cloud("aws-us-east-1")
	require.NoError(t, err)
	return cloud
}

// 90 MB/s with RF=3 in three AZs is 180 MB/s of cross-AZ traffic, at $0.02 per GB.
func TestDirectCost(t *testing.T) {
	for _, e := range recommend(example(3, map[string]float64{"a": 60e6, "b": 30e6}), aws(t), nil) {
		require.InDelta(t, 180e6/(1<<30)*730*3600*0.02, e.Direct, 0.01)
		require.InDelta(t, e.Saved/e.Direct, e.SavedShare[relaycost.TopicLeader{Topic: "b", Leader: 1}], 1e-9)
	}
}

// At 30 MB/s per leader and the default targets. The expected values are calculated by hand from the list prices.
func TestOptions(t *testing.T) {
	c := example(3, map[string]float64{"bulk": 90e6})
	all := recommend(c, aws(t), nil)
	var names []string
	for _, o := range all {
		names = append(names, fmt.Sprint(o.Class, " ", o.TargetMS))
	}
	require.Equal(t, []string{"zonal 25", "zonal 100", "regional 250", "regional 500"}, names)
	require.Zero(t, relaycost.Best(all))
	for i, want := range map[int]struct{ objectBytes, addedMS, costRatio float64 }{
		0: {300_000, 28.33, 0.2292}, 2: {3_125_000, 195.7, 0.06194},
	} {
		require.InEpsilon(t, want.objectBytes, all[i].ObjectBytes, 0.001, names[i])
		require.InEpsilon(t, want.addedMS, all[i].AddedMS, 0.002, names[i])
		require.InEpsilon(t, want.costRatio, 1-all[i].Saved/all[i].Direct, 0.002, names[i])
	}
}

// Measurements that equal the assumptions must give the same estimate, both between and beyond the measured sizes.
func TestMeasuredLatencies(t *testing.T) {
	c := example(3, map[string]float64{"bulk": 90e6})
	assumed := recommend(c, aws(t), nil)
	measured := &relaycost.Latencies{Class: cost.Regional}
	add := func(bytes int, write, read float64) {
		measured.Measurements = append(measured.Measurements, latency.Measurement{
			Bytes: bytes, Append: latency.Percentiles{P50: write}, Read: latency.Percentiles{P50: read},
		})
	}
	add(4e6, 70, 66)
	add(4e6, 1, 1) // a faster bucket
	add(1e6, 40, 36)
	add(1e3, 1, 1)
	for i, o := range recommend(c, aws(t), measured) {
		require.Equal(t, o.Class == cost.Regional, o.BucketLatency == "measured")
		require.InDelta(t, assumed[i].AddedMS, o.AddedMS, 0.01)
	}
	add(4e6, 300, 300)
	require.Greater(t, recommend(c, aws(t), measured)[2].AddedMS, 2*assumed[2].AddedMS)
}

// A leader at 150 MB/s uploads 1.5 MB every 10 ms, as five objects if it has that many partitions.
func TestLargeUploadsAreSplit(t *testing.T) {
	c := example(3, map[string]float64{"bulk": 45e6})
	c.Partitions = slices.Repeat(c.Partitions, 10)
	require.EqualValues(t, 300_000, recommend(c, aws(t), nil)[0].ObjectBytes)
}

// With zonal buckets and the default target, topics are recommended from 2.7 MB/s per leader, and an upload is worth
// storing from 1.7 MB/s.
func TestRecommendedTopics(t *testing.T) {
	for _, tc := range []struct {
		name string
		// The rates are in bytes per second and leader.
		selected, unselected float64
		// saving lists the topics that cost less with the relay.
		saving []string
	}{
		{"only unselected", 0, 30e6, []string{"unset"}},
		{"only selected", 30e6, 0, []string{"on"}},
		{"selected, but worth storing only with the other topic", 1e6, 20e6, []string{"unset", "on"}},
		{"a quiet topic next to a busy one", 30e6, 0.05e6, []string{"on"}},
		{"unselected below the minimum rate", 0, 2.5e6, nil},
		{"both below the minimum rate", 2.2e6, 0.3e6, []string{"on"}},
		{"selected, but not worth storing", 1e6, 0, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := example(3, map[string]float64{"on": 3 * tc.selected, "unset": 3 * tc.unselected})
			c.Routing = map[string]cluster.Routing{"on": cluster.RoutingEnabled}
			require.ElementsMatch(t, tc.saving, savingTopics(recommend(c, aws(t), nil)[0]))
		})
	}
}

func TestSizing(t *testing.T) {
	c := example(90, map[string]float64{"bulk": 90 * 200e6})
	c.Partitions = slices.Repeat(c.Partitions, 10)
	for i := range c.Partitions {
		c.Partitions[i].Rate /= 10
	}
	o := recommend(c, aws(t), nil)[0]
	require.Greater(t, o.Reads, o.ReadLimit)
	require.InDelta(t, 30*600, o.Writes, 1000, "a zone has 30 leaders")
	require.Contains(t, fmt.Sprint(o.Warnings), "the requests are")
}

func TestClassWithUnknownPricesIsLeftOut(t *testing.T) {
	c := example(3, map[string]float64{"bulk": 90e6})
	cloud := aws(t)
	delete(cloud.Prices[cost.Zonal], cost.Writes)
	all := recommend(c, cloud, nil)
	require.Len(t, all, 2)
	require.Equal(t, cost.Regional, all[0].Class)
}

// At equal prices, only the slower reads distinguish Rapid from S3 Express.
func TestRapidAddsMoreLatency(t *testing.T) {
	c := example(3, map[string]float64{"bulk": 90e6})
	cloud := aws(t)
	express := recommend(c, cloud, nil)[0]
	cloud.Name = "gcp"
	rapid := recommend(c, cloud, nil)[0]
	require.GreaterOrEqual(t, rapid.AddedMS, express.AddedMS+9)
}

// Replicas in the leader's AZ and brokers without a rack are excluded.
func TestOnlyCrossAZReplicasCount(t *testing.T) {
	c := cluster.Cluster{Brokers: map[int32]cluster.Broker{0: {Zone: "a"}, 1: {Zone: "a"}, 2: {Zone: "b"}, 3: {}}}
	c.Partitions = []cluster.Partition{
		{Topic: "t", Leader: 0, Replicas: []int32{0, 1, 2, 3}, Rate: 1 << 30},
		{Topic: "t", Leader: 3, Replicas: []int32{3, 0}, Rate: 1 << 30},
		{Topic: "local", Leader: 0, Replicas: []int32{0, 1}, Rate: 1 << 30},
	}
	require.InDelta(t, 730*3600*0.02, recommend(c, aws(t), nil)[0].Direct, 0.01)
}

// Direct topics cost the same with Walbridge, and their volume does not help other topics to fill objects.
func TestDirectTopicsSaveNothing(t *testing.T) {
	for _, rate := range []float64{0, 6e6, 60e6} {
		c := example(3, map[string]float64{"bulk": rate})
		want := recommend(c, aws(t), nil)
		c = example(3, map[string]float64{"bulk": rate, "orders": 50e6, "__consumer_offsets": 30e6})
		c.Routing = map[string]cluster.Routing{
			"orders": cluster.RoutingDisabled, "__consumer_offsets": cluster.RoutingInternal,
		}
		got := recommend(c, aws(t), nil)
		for i, e := range got {
			require.InDelta(t, want[i].Saved, e.Saved, 0.01, "%g B/s, %d ms", rate, e.TargetMS)
		}
	}
}

func TestTopicList(t *testing.T) {
	c := example(3, map[string]float64{"logs": 30e6, "logs-off": 30e6, "orders": 30e6})
	before := map[string]cluster.Routing{
		"logs": cluster.RoutingUnselected, "logs-off": cluster.RoutingDisabled, "orders": cluster.RoutingUnselected,
	}
	c.Routing = maps.Clone(before)
	require.NoError(t, c.ApplyTopicList("", true))
	require.ErrorContains(t, c.ApplyTopicList("logs.*", false), "differs between the brokers")
	require.ErrorContains(t, c.ApplyTopicList("(?!orders).*", true), "walbridge.relay.topics is not in RE2 syntax")
	require.Equal(t, before, c.Routing)

	require.NoError(t, c.ApplyTopicList("[logs.*,clicks]", true))
	require.Equal(t, map[string]cluster.Routing{
		"logs": cluster.RoutingListed, "logs-off": cluster.RoutingDisabled, "orders": cluster.RoutingUnselected,
	}, c.Routing)
	require.Equal(t, []string{"logs"}, savingTopics(relaycost.Setups(aws(t), nil)[0].Selected(c)))
	require.Equal(t, []string{"logs", "orders"}, savingTopics(recommend(c, aws(t), nil)[0]))
}

func TestNoSavingReason(t *testing.T) {
	expensive := aws(t)
	for _, prices := range expensive.Prices {
		prices[cost.BucketCrossZone] = prices[cost.CrossZone]
	}
	for _, tc := range []struct {
		name  string
		rate  float64
		cloud cost.Cloud
		want  string
	}{
		{"idle", 0, aws(t), "no topic that can be relayed"},
		{"quiet", 600e3, aws(t), "the busiest leader receives 200 KB/s, but at least 550 KB/s"},
		{"busy", 90e6, aws(t), ""},
		{"expensive storage", 90e6, expensive, "saves too little at any throughput"},
	} {
		c := example(3, map[string]float64{"t": tc.rate})
		e := recommend(c, tc.cloud, nil)[3]
		require.Equal(t, tc.want == "", e.Saved > 0, tc.name)
		require.Contains(t, e.NoSavingReason, tc.want, tc.name)
	}
}
