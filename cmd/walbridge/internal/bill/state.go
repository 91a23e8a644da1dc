package bill

import (
	"maps"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

// state is a cluster with its traffic, either as measured or after some actions.
//
// The agents count by topic, but the effect of an action depends on where each partition's replicas are. So the state
// sorts a topic's partitions into placements, and divides the topic's traffic among them by the growth of their logs.
type state struct {
	in         *Input
	cluster    model.Cluster
	placements []placement
	// byTopic has the indexes of each topic's placements. The empty topic has placements of all partitions.
	byTopic map[string][]int
	flows   []flow
	// lingering has the producers whose linger.ms an action has raised.
	lingering clientSet
}

// placement is the partitions of a topic whose leaders are in one zone, and whose followers are in the same zones.
type placement struct {
	leader string
	// followers has the zone of each follower, so a zone can repeat.
	followers []string
	// partitions has indexes into the cluster's partitions. It is empty for traffic that matches no known partition.
	partitions []int
	relay      relayUse
}

func (p placement) hasReplicaIn(zone string) bool {
	return p.leader == zone || slices.Contains(p.followers, zone)
}

// flow is a part of one ledger key's traffic. A flow of replication belongs to one follower.
type flow struct {
	ledger.Key
	placement int
	// rates are per second. Unlike in the ledger, RecordBytes includes records that a follower reads from a bucket, and the
	// sampled counters are extrapolated to all records.
	rates ledger.Counters
	// isRedirectable is set for consumers that the selector can redirect, and usesFollowers for those that already fetch
	// from a replica in their zone.
	isRedirectable, usesFollowers bool
}

func newState(in *Input, rates ledger.Traffic) *state {
	s := &state{in: in, cluster: in.Cluster, byTopic: map[string][]int{}}
	s.addPlacements()
	producers := map[topicClient]ledger.Counters{}
	usesFollowers := map[zonedClient]bool{}
	keys := slices.SortedFunc(maps.Keys(rates), ledger.Key.Compare)
	for _, key := range keys {
		if key.Direction == ledger.Produce {
			producers[topicClientOf(key)] = producers[topicClientOf(key)].Plus(rates[key])
		}
		if key.Direction == ledger.Consume && rates[key][ledger.AvoidedBytes] > 0 {
			usesFollowers[zonedClient{topicClientOf(key), key.PeerZone}] = true
		}
	}
	isSelectorEnabled := in.Agents.IsEnabled(model.SelectorKey)
	for _, key := range keys {
		f := flow{Key: key, rates: rates[key]}
		switch key.Direction {
		case ledger.Produce:
			f.rates = extrapolateSamples(f.rates, producers[topicClientOf(key)])
			s.divide(f, ledIn(key.BrokerZone))
		case ledger.Replicate:
			s.addReplication(f)
		case ledger.Consume:
			f.usesFollowers = isSelectorEnabled || usesFollowers[zonedClient{topicClientOf(key), key.PeerZone}]
			s.addConsumption(f)
		}
	}
	s.measureRelay()
	return s
}

// topicClient is one client's use of one topic, and zonedClient that of its instances in one zone.
type (
	topicClient struct {
		topic  string
		client ledger.Client
	}
	zonedClient struct {
		topicClient
		zone string
	}
)

func topicClientOf(key ledger.Key) topicClient { return topicClient{key.Topic, key.Client} }

// extrapolateSamples applies the samples of a producer in all zones to all of its records.
func extrapolateSamples(rates, producer ledger.Counters) ledger.Counters {
	for _, counter := range []ledger.Counter{ledger.UnkeyedBytes, ledger.ZstdSavedBytes, ledger.GzipSavedBytes} {
		rates[counter] = rates[ledger.RecordBytes] * producer.Share(counter, ledger.SampledBytes)
	}
	rates[ledger.SampledBytes] = rates[ledger.RecordBytes]
	return rates
}

func (s *state) addPlacements() {
	type identity struct{ topic, leader, followers string }
	indexes := map[identity]int{}
	for i, partition := range s.cluster.Partitions {
		leader := s.cluster.Brokers[partition.Leader].Zone
		var followers []string
		for _, id := range partition.Replicas {
			if id != partition.Leader {
				followers = append(followers, s.cluster.Brokers[id].Zone)
			}
		}
		slices.Sort(followers)
		for _, topic := range []string{partition.Topic, ""} {
			id := identity{topic, leader, strings.Join(followers, "\x00")}
			index, exists := indexes[id]
			if !exists {
				index = s.addPlacement(topic, placement{leader: leader, followers: followers})
				indexes[id] = index
			}
			s.placements[index].partitions = append(s.placements[index].partitions, i)
		}
	}
}

func (s *state) addPlacement(topic string, p placement) (index int) {
	index = len(s.placements)
	s.placements = append(s.placements, p)
	s.byTopic[topic] = append(s.byTopic[topic], index)
	return index
}

// rate returns the growth of a placement's logs in bytes per second.
func (s *state) rate(p placement) (sum float64) {
	for _, i := range p.partitions {
		sum += s.cluster.Partitions[i].Rate
	}
	return sum
}

// A matcher returns how many flows a placement has for some traffic.
type matcher func(placement) int

func matchIf(matches func(placement) bool) matcher {
	return func(p placement) int {
		if matches(p) {
			return 1
		}
		return 0
	}
}

func ledIn(zone string) matcher {
	return matchIf(func(p placement) bool { return p.leader == zone })
}

// divide adds a flow for each match of the first matcher that has any. They share the traffic in proportion to their
// logs' growth, or to their partitions if no log has grown. Traffic without a match, as after a leader change during the
// measurement, gets a placement that no action moves.
func (s *state) divide(f flow, matchers ...matcher) {
	if f.rates == (ledger.Counters{}) {
		return
	}
	for _, match := range matchers {
		var matches []int
		var rate, partitions float64
		for _, index := range s.byTopic[f.Topic] {
			p := s.placements[index]
			for range match(p) {
				matches = append(matches, index)
				rate += s.rate(p)
				partitions += float64(len(p.partitions))
			}
		}
		for _, index := range matches {
			share := float64(len(s.placements[index].partitions)) / partitions
			if rate > 0 {
				share = s.rate(s.placements[index]) / rate
			}
			part := f
			part.placement = index
			part.rates = f.rates.Times(share)
			s.flows = append(s.flows, part)
		}
		if len(matches) > 0 {
			return
		}
	}
	f.placement = len(s.placements)
	s.placements = append(s.placements, placement{leader: f.BrokerZone})
	s.flows = append(s.flows, f)
}

func (s *state) addReplication(f flow) {
	f.rates[ledger.RecordBytes] += f.rates[ledger.ConfirmedBytes]
	s.divide(f, func(p placement) (followers int) {
		for _, zone := range p.followers {
			if p.leader == f.BrokerZone && zone == f.PeerZone {
				followers++
			}
		}
		return followers
	})
}

func (s *state) addConsumption(f flow) {
	pinned := f
	pinned.usesFollowers = false
	pinned.rates = f.rates.Times(f.rates.Share(ledger.LeaderOnlyBytes, ledger.RecordBytes))
	s.divide(pinned, ledIn(f.BrokerZone))

	f.isRedirectable = true
	fromFollowers := f
	fromFollowers.rates = f.rates.Times(f.rates.Share(ledger.AvoidedBytes, ledger.RecordBytes))
	s.divide(fromFollowers, matchIf(func(p placement) bool { return p.leader != f.PeerZone && p.hasReplicaIn(f.PeerZone) }))

	fromLeadersShare := 1 - f.rates.Share(ledger.LeaderOnlyBytes, ledger.RecordBytes) - f.rates.Share(ledger.AvoidedBytes, ledger.RecordBytes)
	f.rates = f.rates.Times(max(0, fromLeadersShare))
	// A consumer that uses followers leaves its zone only for the partitions that have no replica there.
	withoutLocalReplica := matchIf(func(p placement) bool {
		return f.usesFollowers && p.leader == f.BrokerZone && !p.hasReplicaIn(f.PeerZone)
	})
	s.divide(f, withoutLocalReplica, ledIn(f.BrokerZone))
}

// clone returns a state that can be changed independently. The slices within partitions and placements must be replaced
// instead of changed.
func (s *state) clone() *state {
	c := *s
	c.cluster.Partitions = slices.Clone(s.cluster.Partitions)
	c.placements = slices.Clone(s.placements)
	c.flows = slices.Clone(s.flows)
	return &c
}

// traffic returns the flows by key.
func (s *state) traffic() ledger.Traffic {
	t := ledger.Traffic{}
	for _, f := range s.flows {
		t.Add(f.Key, f.rates)
	}
	return t
}

// stored returns the record bytes per second that a flow moves through a bucket.
func (s *state) stored(f flow) float64 {
	if f.Direction != ledger.Replicate || !f.IsCrossAZ() {
		return 0
	}
	return f.rates[ledger.RecordBytes] * s.placements[f.placement].relay.storedShare
}

// crossing returns the billed bytes per second of a flow.
func (s *state) crossing(f flow) float64 {
	if !f.IsCrossAZ() {
		return 0
	}
	f.rates[ledger.RecordBytes] -= s.stored(f)
	return s.in.Network.WireBytes(f.rates)
}

func (s *state) flowCost(f flow) float64 {
	return s.in.price(s.crossing(f) + s.stored(f)*s.placements[f.placement].relay.costRatio)
}

func (s *state) cost() (sum float64) {
	for _, f := range s.flows {
		sum += s.flowCost(f)
	}
	return sum
}

func (s *state) topicCosts() map[string]float64 {
	costs := map[string]float64{}
	for _, f := range s.flows {
		costs[f.Topic] += s.flowCost(f)
	}
	return costs
}

// produced returns what each placement receives from producers, by index.
func (s *state) produced() []ledger.Counters {
	sums := make([]ledger.Counters, len(s.placements))
	for _, f := range s.flows {
		if f.Direction == ledger.Produce {
			sums[f.placement] = sums[f.placement].Plus(f.rates)
		}
	}
	return sums
}

// propagate applies the changes to the producers since an earlier state to the logs, the followers and the consumers.
func (s *state) propagate(earlier *state) {
	before := earlier.produced()
	after := s.produced()
	growth := func(placement int, c ledger.Counter) float64 { return ratio(after[placement][c], before[placement][c]) }

	var totalBefore, totalAfter ledger.Counters
	for index, p := range s.placements {
		totalBefore = totalBefore.Plus(before[index])
		totalAfter = totalAfter.Plus(after[index])
		for _, i := range p.partitions {
			s.cluster.Partitions[i].Rate *= growth(index, ledger.RecordBytes)
		}
	}
	batchGrowth := ratio(totalAfter[ledger.RecordBytes], totalBefore[ledger.RecordBytes]) /
		ratio(totalAfter[ledger.Batches], totalBefore[ledger.Batches])
	s.cluster.Assumptions.BatchSize = max(1, int(float64(s.cluster.Assumptions.WithDefaults().BatchSize)*batchGrowth))

	for i := range s.flows {
		f := &s.flows[i]
		if f.Direction == ledger.Produce {
			continue
		}
		records := f.rates[ledger.RecordBytes]
		f.rates = f.rates.Times(fetchGrowth(f.rates, before[f.placement], growth(f.placement, ledger.Batches)))
		f.rates[ledger.RecordBytes] = records * growth(f.placement, ledger.RecordBytes)
	}
	s.priceRelay(s.in.Relay.Running(s.cluster))
}

// fetchGrowth returns the factor by which a reader's fetches, and so its overhead, change with the number of produced
// batches. A reader that already gets several batches with each fetch makes fewer fetches only once the batches are
// fewer than its fetches.
func fetchGrowth(reader, produced ledger.Counters, batchGrowth float64) float64 {
	if batchGrowth >= 1 {
		return batchGrowth
	}
	if reader[ledger.Batches] == 0 {
		return 1
	}
	batchesRead := produced[ledger.Batches] * reader[ledger.RecordBytes] / produced[ledger.RecordBytes]
	return min(1, batchGrowth*max(1, batchesRead/reader[ledger.Batches]))
}

// ratio returns after/before, or 1 if there was nothing before.
func ratio(after, before float64) float64 {
	if before <= 0 {
		return 1
	}
	return after / before
}
