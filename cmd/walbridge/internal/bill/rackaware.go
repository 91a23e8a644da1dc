package bill

import (
	"cmp"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
)

// partitionByRack proposes rack-aware partitioning (KIP-1123). The setting applies to all topics of a producer.
func partitionByRack(s *state, minItem float64) (Action, *state) {
	for _, broker := range s.cluster.Brokers {
		if broker.IsRackTranslated { // Producers compare client.rack with broker.rack, so a zone would match no leader.
			return Action{}, s
		}
	}
	chosen := s.rackAwareCandidates(minItem)
	type clientZone struct {
		client ledger.Client
		zone   string
	}
	changed := map[clientZone]bool{}
	produced := s.produced()
	next := s.clone()
	for i, f := range s.flows {
		if !f.isListedProducer() || !chosen[f.Client] || f.HasUnknownZone() || f.rates[ledger.UnkeyedBytes] == 0 {
			continue
		}
		local := s.localShares(f, produced)
		if len(local) == 0 {
			continue
		}
		changed[clientZone{f.Client, f.PeerZone}] = true
		unkeyed := f.rates.Share(ledger.UnkeyedBytes, ledger.RecordBytes)
		next.flows[i].rates = f.rates.Times(1 - unkeyed)
		for _, index := range slices.Sorted(maps.Keys(local)) {
			moved := f
			moved.BrokerZone = f.PeerZone
			moved.placement = index
			moved.rates = f.rates.Times(unkeyed * local[index])
			next.flows = append(next.flows, moved)
		}
	}
	next.propagate(s)

	a := Action{
		Kind:  "rack_aware",
		Title: "Let producers send records without a key to leaders in their own zone (KIP-1123)",
		Caveat: "Each partition then receives the records of one zone, so uneven zones make uneven partitions. Records with an " +
			"explicit partition, and custom partitioners, are not affected.",
	}
	producers := clientSet{}
	byName := func(x, y clientZone) int { return cmp.Or(x.client.Compare(y.client), cmp.Compare(x.zone, y.zone)) }
	for _, each := range slices.SortedFunc(maps.Keys(changed), byName) {
		producers[each.client] = true
		a.configure(each.client, Step{Zone: each.zone, Settings: each.client.Library.RackAwareSettings(each.zone)})
	}
	a.Affected = parties(producers, nil)
	return a, next
}

// rackAwareCandidates returns the producers that support KIP-1123, and whose applications send enough unkeyed records
// across zones. It leaves out those that feed a topic from one zone: the topic would use only that zone's partitions.
func (s *state) rackAwareCandidates(minItem float64) clientSet {
	sources := s.sources()
	candidates := clientSet{}
	excluded := clientSet{}
	values := map[ledger.Application]float64{}
	for _, f := range s.flows {
		if !f.isListedProducer() || !f.Client.Library.HasRackAwarePartitioning() || f.rates[ledger.UnkeyedBytes] == 0 {
			continue
		}
		candidates[f.Client] = true
		values[f.Client.Application] += s.flowCost(f) * f.rates.Share(ledger.UnkeyedBytes, ledger.RecordBytes)
		if sources[f.Topic] != "" {
			excluded[f.Client] = true
		}
	}
	maps.DeleteFunc(candidates, func(c ledger.Client, _ bool) bool { return excluded[c] || values[c.Application] <= minItem })
	return candidates
}

// localShares returns the placements that are led in a producer's zone, each with its share of their partitions. It leaves
// out idle placements, because their followers and consumers have no measured traffic that could be scaled.
func (s *state) localShares(f flow, produced []ledger.Counters) map[int]float64 {
	shares := map[int]float64{}
	var partitions float64
	for _, index := range s.byTopic[f.Topic] {
		if p := s.placements[index]; p.leader == f.PeerZone && produced[index][ledger.RecordBytes] > 0 {
			shares[index] = float64(len(p.partitions))
			partitions += shares[index]
		}
	}
	for index := range shares {
		shares[index] /= partitions
	}
	return shares
}
