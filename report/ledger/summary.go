package ledger

import (
	"maps"
	"slices"

	"github.com/walbridge/walbridge/report/cluster"
)

// One-time traffic must exceed both of these, because the agents and the logs are not sampled at the same instants.
const (
	minOneTimeBytes = 1 << 20
	// minOneTimeShare is a fraction of the steady rate.
	minOneTimeShare = 0.1
)

// Summary is the billable traffic of a measurement; see [Traffic.Billable].
type Summary struct {
	// Rates has the traffic that would continue, per second.
	Rates Traffic
	// OneTime has the backlog that new or restarted replicas have copied, as amounts. It must not be extrapolated.
	OneTime Traffic
}

// Summarize returns the traffic of all brokers. c must have the measured rates of its partitions.
//
// In the long run, a follower fetches only what is appended to its partitions. So any replication of a topic beyond
//
//	appended bytes/s × number of followers
//
// is one-time traffic. No such rule holds for consumers, which can fetch the same records again and again.
func (m *Measurement) Summarize(c cluster.Cluster) Summary {
	rates := m.Rates()
	oneTime := Traffic{}
	for _, topic := range newTopicLoads(c, rates) {
		for key, excess := range topic.findExcess(rates, m.seconds()) {
			rates[key] = rates[key].Minus(excess)
			if rates[key].IsZero() {
				delete(rates, key)
			}
			oneTime[key] = excess.Times(m.seconds())
		}
	}
	return Summary{Rates: rates.Billable(c), OneTime: oneTime.Billable(c)}
}

// topicLoad is the steady load of a topic. Its rates are bytes per second.
type topicLoad struct {
	// logRate is the growth of the logs. It is too low if compaction has shrunk a log meanwhile.
	logRate float64
	// producedRate is the traffic of the producers. It is too low if the broker appends records itself, or decompresses them.
	producedRate float64
	// followers is the highest number of followers that a partition has.
	followers int
	// replicationRates divides the replication of logRate by the zones of the leaders and followers.
	replicationRates map[ZonePair]float64
	// replicationKeys has the sorted keys of the topic's replication.
	replicationKeys []Key
}

// newTopicLoads returns the load of each topic in the cluster, by name.
func newTopicLoads(c cluster.Cluster, rates Traffic) map[string]*topicLoad {
	topics := map[string]*topicLoad{}
	for _, partition := range c.Partitions {
		if topics[partition.Topic] == nil {
			topics[partition.Topic] = &topicLoad{replicationRates: map[ZonePair]float64{}}
		}
		topic := topics[partition.Topic]
		topic.logRate += partition.Rate
		topic.followers = max(topic.followers, len(partition.Followers()))
		for _, follower := range partition.Followers() {
			zones := ZonePair{From: c.Brokers[partition.Leader].Zone, To: c.Brokers[follower].Zone}
			topic.replicationRates[zones] += partition.Rate
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(rates), Key.Compare) {
		topic := topics[key.Topic]
		switch {
		case topic == nil: // The topic is hidden from this user, so its steady rate is unknown.
		case key.Direction == Produce:
			topic.producedRate += rates[key][RecordBytes]
		case key.Direction == Replicate:
			topic.replicationKeys = append(topic.replicationKeys, key)
		}
	}
	return topics
}

// findExcess returns the rates by which the topic's replication exceeds the steady rate. It divides the excess among the keys in
// proportion to what each has fetched beyond the growth of its own partitions.
func (t *topicLoad) findExcess(rates Traffic, seconds float64) Traffic {
	// A follower receives its records from the leader or from a bucket.
	fetchedBy := func(key Key) float64 { return rates[key][RecordBytes] + rates[key][ConfirmedBytes] }
	backlogOf := func(key Key) float64 { return max(0, fetchedBy(key)-t.replicationRates[key.Zones()]) }

	var fetchedRate, backlogRate float64
	for _, key := range t.replicationKeys {
		fetchedRate += fetchedBy(key)
		backlogRate += backlogOf(key)
	}
	steadyRate := max(t.logRate, t.producedRate) * float64(t.followers)
	excessRate := min(backlogRate, fetchedRate-steadyRate)
	if excessRate <= minOneTimeShare*steadyRate || excessRate*seconds <= minOneTimeBytes {
		return nil
	}

	excess := Traffic{}
	for _, key := range t.replicationKeys {
		keyExcess := excessRate * backlogOf(key) / backlogRate
		if keyExcess > 0 {
			excess[key] = rates[key].Times(min(1, keyExcess/fetchedBy(key)))
		}
	}
	return excess
}

// assumedZones are the zones of a cluster whose brokers have no rack.
var assumedZones = []string{"assumed-1", "assumed-2", "assumed-3"}

// Billable returns the traffic as a bill counts it. Clients whose zone is unknown or doubtful are spread evenly over the zones of
// the brokers. If no broker has a zone, the brokers are spread too. Replication that is free is left out.
func (t Traffic) Billable(c cluster.Cluster) Traffic {
	zones := c.Zones()
	billable := Traffic{}
	for key, counters := range t {
		switch {
		case key.Direction == Replicate && c.IsReplicationFree:
		case len(zones) == 0:
			billable.addWithAssumedZones(key, counters, len(c.Brokers))
		case key.Direction == Replicate || key.PeerZone != "":
			billable.Add(key, counters)
		default:
			if key.Spread == NotSpread {
				key.Spread = SpreadUnknown
			}
			counters[AvoidedBytes] = 0 // The agent has counted these for a zone that is now doubtful.
			for _, zone := range zones {
				key.PeerZone = zone
				billable.Add(key, counters.Times(1/float64(len(zones))))
			}
		}
	}
	return billable
}

// addWithAssumedZones spreads both ends of some traffic evenly over the assumedZones.
func (t Traffic) addWithAssumedZones(key Key, counters Counters, brokerCount int) {
	zoneCount := float64(len(assumedZones))
	localShare := 1 / zoneCount
	if key.Direction == Replicate { // A follower is any broker but the leader.
		othersInZone := max(0, float64(brokerCount)/zoneCount-1)
		localShare = othersInZone / float64(max(1, brokerCount-1))
	}
	key.Spread = SpreadUnknown
	for _, key.BrokerZone = range assumedZones {
		for _, key.PeerZone = range assumedZones {
			share := localShare
			if key.IsCrossAZ() {
				share = (1 - localShare) / (zoneCount - 1)
			}
			t.Add(key, counters.Times(share/zoneCount))
		}
	}
}
