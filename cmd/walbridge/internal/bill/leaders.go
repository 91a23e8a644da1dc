package bill

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

// moveLeaders proposes to lead a topic in the zone that feeds it, if every partition already has a replica there.
func moveLeaders(s *state, minItem float64) (Action, *state) {
	zones := s.sources()
	maps.DeleteFunc(zones, func(topic, zone string) bool { return !s.canLead(topic, zone) })
	before := s.topicCosts()
	after := s.withLeaders(zones).topicCosts()
	maps.DeleteFunc(zones, func(topic, _ string) bool { return before[topic]-after[topic] <= minItem })
	next := s.withLeaders(zones)

	var moved, original []model.Partition
	topics := map[string]bool{}
	for i, p := range next.cluster.Partitions {
		was := s.cluster.Partitions[i]
		if p.Leader != was.Leader || !slices.Equal(p.Replicas, was.Replicas) {
			topics[p.Topic] = true
			moved = append(moved, p)
			original = append(original, was)
		}
	}
	return Action{
		Kind:  "leaders",
		Title: "Move the leaders of " + listOf(zones) + " to the producers' zone",
		Caveat: "The brokers of that zone get more load. The commands only reorder the measured replicas; after or during another " +
			"reassignment, they would move data, so measure again.",
		Affected: parties(s.clientsOf(topics, ledger.Produce), s.clientsOf(topics, ledger.Consume)),
		Steps:    s.in.Tools.reassign("leaders.json", moved),
		Undo:     s.in.Tools.reassign("leaders-undo.json", original),
	}, next
}

// canLead reports whether every partition of a topic has a replica in the zone, and none is being reassigned. Such a
// partition lists its old and its new replicas, and the command would keep them all.
func (s *state) canLead(topic, zone string) bool {
	indexes := s.byTopic[topic]
	return len(indexes) > 0 && !slices.ContainsFunc(indexes, func(index int) bool {
		p := s.placements[index]
		return !p.hasReplicaIn(zone) || len(p.followers) != len(s.placements[indexes[0]].followers)
	})
}

// withLeaders returns the state in which the topics are led in the given zones. The old leader and the new one swap roles.
func (s *state) withLeaders(zones map[string]string) *state {
	next := s.clone()
	for i, p := range next.cluster.Partitions {
		if zone := zones[p.Topic]; zone != "" {
			next.cluster.Partitions[i] = s.preferZone(p, zone)
		}
	}
	isMoved := map[int]bool{}
	for topic, zone := range zones {
		for _, index := range s.byTopic[topic] {
			p := &next.placements[index]
			if p.leader == zone {
				continue
			}
			isMoved[index] = true
			p.followers = slices.Clone(p.followers)
			p.followers[slices.Index(p.followers, zone)] = p.leader
			p.leader = zone
		}
	}
	isSwapped := map[int]bool{}
	for i := range next.flows {
		f := &next.flows[i]
		if !isMoved[f.placement] || f.usesFollowers && f.BrokerZone == f.PeerZone {
			continue
		}
		zone := zones[f.Topic]
		if f.Direction == ledger.Replicate && f.PeerZone == zone && !isSwapped[f.placement] {
			isSwapped[f.placement] = true
			f.PeerZone = f.BrokerZone
		}
		f.BrokerZone = zone
	}
	next.priceRelay(s.in.Relay.Running(next.cluster))
	return next
}

// preferZone returns the partition with its first replica in the zone as the preferred leader.
func (s *state) preferZone(p model.Partition, zone string) model.Partition {
	i := slices.IndexFunc(p.Replicas, func(id int32) bool { return s.cluster.Brokers[id].Zone == zone })
	if i >= 0 {
		p.Leader = p.Replicas[i]
		p.Replicas = slices.Concat(p.Replicas[i:i+1], p.Replicas[:i], p.Replicas[i+1:])
	}
	return p
}

// reassign returns the commands that set the order of the partitions' replicas, and elect the first ones.
func (o ToolOptions) reassign(file string, partitions []model.Partition) []Step {
	type assignment struct {
		Topic     string  `json:"topic"`
		Partition int32   `json:"partition"`
		Replicas  []int32 `json:"replicas"`
	}
	var all []assignment
	for _, p := range partitions {
		all = append(all, assignment{p.Topic, p.Number, p.Replicas})
	}
	content, _ := json.Marshal(map[string]any{"version": 1, "partitions": all}) // It cannot fail.
	return []Step{
		{Command: "echo " + shellQuote(string(content)) + " >" + file},
		o.command("kafka-reassign-partitions.sh", "--command-config", "--execute --reassignment-json-file "+file),
		o.command("kafka-leader-election.sh", "--admin.config", "--election-type preferred --path-to-json-file "+file),
	}
}
