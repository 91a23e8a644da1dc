package relaycost

import (
	"cmp"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

// minTopicRate is the rate that a topic must have on one leader to be recommended for the relay, in bytes per second. A slower
// topic saves too little to justify delaying its clients. With RF=3 on AWS, its replication costs less than
// 0.1 MB/s × 2 followers × 730 h × $0.02 per GB, which is about $10 a month.
const minTopicRate = 0.1e6

// crossAZPartition is a partition that has traffic, and at least one follower in another zone than its leader.
type crossAZPartition struct {
	cluster.Partition
	routing cluster.Routing
	// remoteFollowers has the ids of the followers that are in another zone than the leader.
	remoteFollowers []int32
	// isEligible is set if the partition's topic is selected for the relay, or could be selected and has at least minTopicRate
	// on the partition's leader.
	isEligible bool
}

func (p crossAZPartition) topicLeader() TopicLeader {
	return TopicLeader{Topic: p.Topic, Leader: p.Leader}
}

// crossAZPartitions returns the cluster's partitions that are replicated across zones.
func crossAZPartitions(c cluster.Cluster) []crossAZPartition {
	var partitions []crossAZPartition
	rates := map[TopicLeader]float64{}
	for _, partition := range c.Partitions {
		candidate := crossAZPartition{
			Partition:       partition,
			routing:         cmp.Or(c.Routing[partition.Topic], cluster.RoutingUnselected),
			remoteFollowers: remoteFollowers(c, partition),
		}
		if len(candidate.remoteFollowers) > 0 && candidate.Rate > 0 {
			partitions = append(partitions, candidate)
			rates[candidate.topicLeader()] += candidate.Rate
		}
	}
	for i, partition := range partitions {
		isWorthSelecting := !partition.routing.IsAlwaysDirect() && rates[partition.topicLeader()] >= minTopicRate
		partitions[i].isEligible = partition.routing.IsSelected() || isWorthSelecting
	}
	return partitions
}

// remoteFollowers returns the ids of the followers that are known to be in another zone than the partition's leader.
func remoteFollowers(c cluster.Cluster, partition cluster.Partition) []int32 {
	leaderZone := c.Brokers[partition.Leader].Zone
	if leaderZone == "" {
		return nil
	}
	var remote []int32
	for _, follower := range partition.Followers() {
		zone := c.Brokers[follower].Zone
		if zone != "" && zone != leaderZone {
			remote = append(remote, follower)
		}
	}
	return remote
}

// leaderLoad is the load that one broker would relay. The relay's cost is estimated per leader, because a leader combines the
// records of all its relayed partitions into the same objects.
type leaderLoad struct {
	id   int32
	zone string
	// topics has the topics in the load. Its values are always true.
	topics map[string]bool
	load   costmodel.Load
}

// groupByLeader returns the load of each broker that leads a partition for which isIncluded holds, ordered by broker id.
func groupByLeader(c cluster.Cluster, isIncluded func(crossAZPartition) bool) []leaderLoad {
	byLeader := map[int32][]crossAZPartition{}
	for _, partition := range crossAZPartitions(c) {
		if isIncluded(partition) {
			byLeader[partition.Leader] = append(byLeader[partition.Leader], partition)
		}
	}

	assumed := c.Assumptions.WithDefaults()
	var leaders []leaderLoad
	for _, id := range slices.Sorted(maps.Keys(byLeader)) {
		leader := leaderLoad{id: id, zone: c.Brokers[id].Zone, topics: map[string]bool{}}
		var flows []costmodel.Flow
		for _, partition := range byLeader[id] {
			flow := costmodel.Flow{
				Rate:       partition.Rate,
				Batches:    partition.Rate / float64(assumed.BatchSize),
				Partitions: 1,
				Followers:  map[int32]int{},
			}
			for _, follower := range partition.remoteFollowers {
				flow.Followers[follower] = 1 // The follower replicates the flow's only partition.
			}
			flows = append(flows, flow)
			leader.topics[partition.Topic] = true
		}
		leader.load = costmodel.NewLoad(flows, assumed.Fetchers)
		leaders = append(leaders, leader)
	}
	return leaders
}
