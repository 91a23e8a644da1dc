package ledger

import (
	"cmp"
	"slices"

	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/library"
)

// Estimate returns the traffic of every broker as far as Kafka's admin protocol shows it, by broker id. zones maps the addresses
// of consumers to zones, and may be empty.
//
// Whatever is appended to a log has been produced once, is fetched once by each follower, and is read once by each group that
// has a [cluster.Read]. The result lacks all other consumers, and the requests and responses around the record batches.
func Estimate(c cluster.Cluster, activity cluster.Activity, zones subnets.Lookup) map[int32]Usage {
	e := estimator{brokers: c.Brokers, brokerZones: c.Zones(), subnets: zones, usage: map[int32]Usage{}, keys: map[*cluster.Member]Key{}}
	if activity.Seconds == 0 {
		return e.usage
	}
	for id := range c.Brokers {
		e.usage[id] = Usage{Seconds: activity.Seconds, Traffic: Traffic{}, IsEstimated: true}
	}
	for _, partition := range activity.Partitions {
		e.addProduction(partition)
		e.addReplication(partition)
		for _, read := range partition.Reads {
			e.addConsumption(partition, read)
		}
	}
	return e.usage
}

// estimator holds the state of one call of [Estimate].
type estimator struct {
	brokers     map[int32]cluster.Broker
	brokerZones []string
	subnets     subnets.Lookup
	usage       map[int32]Usage
	// keys caches the part of the key that is the same for all reads of a member.
	keys map[*cluster.Member]Key
}

// add counts traffic for the broker whose agent would have counted it. It completes the key.
func (e estimator) add(broker int32, key Key, counters Counters) {
	usage, isKnown := e.usage[broker]
	if !isKnown || counters[RecordBytes] == 0 {
		return
	}
	key.BrokerZone = e.brokers[broker].Zone
	key.IsEstimated = true
	usage.Traffic.Add(key, counters)
	if len(usage.Traffic) > 2*maxKeysPerBroker { // Clients choose their groups and racks.
		moveSmallestToRest(usage.Traffic)
	}
}

func (e estimator) addProduction(p cluster.PartitionActivity) {
	key := Key{Direction: Produce, Topic: p.Topic, Client: Client{Application: UnknownProducers}}
	e.add(p.Leader, key, Counters{RecordBytes: p.Bytes})
}

func (e estimator) addReplication(p cluster.PartitionActivity) {
	replicate := func(leader, follower int32, bytes float64) {
		e.add(leader, Key{Direction: Replicate, PeerZone: e.brokers[follower].Zone, Topic: p.Topic}, Counters{RecordBytes: bytes})
	}
	for _, replica := range p.Replicas {
		if replica != p.Leader {
			replicate(p.Leader, replica, p.Bytes)
		}
	}
	for _, catchUp := range p.CatchUps {
		replicate(catchUp.Leader, catchUp.Follower, catchUp.Bytes)
	}
}

func (e estimator) addConsumption(p cluster.PartitionActivity, read cluster.Read) {
	member := read.Member
	key, isCached := e.keys[member]
	if !isCached {
		client := newClient(NewGroup(member.Group), library.ByClientID(member.ClientID), member.ClientID)
		key = Key{Direction: Consume, PeerZone: e.zoneOf(member), Rack: member.Rack, Client: client}
		e.keys[member] = key
	}
	key.Topic = p.Topic

	counters := Counters{RecordBytes: read.Bytes}
	source := p.Leader
	if member.IsInShareGroup {
		counters[LeaderOnlyBytes] = read.Bytes
	} else {
		source = e.selectReplica(p, member.Rack)
	}
	if source != p.Leader && e.brokers[source].Zone == key.PeerZone {
		counters[AvoidedBytes] = read.Bytes
	}
	e.add(source, key, counters)
}

// zoneOf returns the zone of a member's address. If that is unknown, it returns the zone that the member's rack names, or "".
func (e estimator) zoneOf(member *cluster.Member) string {
	var rackZone string
	if slices.Contains(e.brokerZones, member.Rack) {
		rackZone = member.Rack
	}
	return cmp.Or(e.subnets.ZoneOf(member.Address), rackZone)
}

// selectReplica returns the id of the broker from which a consumer with a rack fetches, as Kafka's RackAwareReplicaSelector
// chooses it. A selector that is custom or unknown is assumed to choose alike, because a consumer's rack has no other common use.
func (e estimator) selectReplica(p cluster.PartitionActivity, rack string) int32 {
	leader := e.brokers[p.Leader]
	if rack == "" || rack == leader.Zone || leader.Selector == cluster.SelectorNone {
		return p.Leader
	}
	for _, replica := range p.Replicas {
		if e.brokers[replica].Zone == rack {
			return replica
		}
	}
	return p.Leader
}
