package bill

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

// Relay estimates the relay on a cluster, with the daemon's own rules.
type Relay interface {
	// Running returns the estimate for the selected topics, or zero if the relay is disabled.
	Running(model.Cluster) RelayEstimate
	// Recommended returns the estimate for the topics that are selected or worth selecting.
	Recommended(model.Cluster) RelayEstimate
}

// TopicLeader is the partitions of a topic that one broker leads.
type TopicLeader struct {
	Topic  string
	Leader int32
}

// RelayEstimate is the effect of the relay with one kind of bucket.
type RelayEstimate struct {
	// SavedShare has the net saving as a fraction of the cost of direct replication. It has no entry for partitions whose
	// records would be sent directly or inline.
	SavedShare map[TopicLeader]float64
	// Setup describes the buckets and the daemon's configuration, and Warnings the further changes that the load needs.
	Setup        string
	Warnings     []string
	AddedLatency time.Duration
}

// relayUse is how a placement's cross-AZ replication uses the relay.
type relayUse struct {
	// storedShare is the fraction that goes through a bucket. costRatio is what that costs, relative to sending it.
	storedShare, costRatio float64
	// uptake is storedShare relative to its estimate: less than 1 for a relay that often fails, and 0 for a direct topic.
	uptake float64
}

// estimated returns the use that an estimate predicts for a placement.
func (s *state) estimated(p placement, e RelayEstimate) relayUse {
	var stored, saved float64
	for _, i := range p.partitions {
		partition := s.cluster.Partitions[i]
		if share := e.SavedShare[TopicLeader{partition.Topic, partition.Leader}]; share > 0 {
			stored += partition.Rate
			saved += partition.Rate * share
		}
	}
	if stored == 0 {
		return relayUse{costRatio: 1}
	}
	return relayUse{storedShare: stored / s.rate(p), costRatio: 1 - saved/stored, uptake: 1}
}

// measureRelay sets the use of each placement from the confirmed bytes. Bytes that are stored although the estimate sees
// no saving are assumed to cost as much as direct replication.
func (s *state) measureRelay() {
	replicated := make([]ledger.Counters, len(s.placements))
	for _, f := range s.flows {
		if f.Direction == ledger.Replicate && f.IsCrossAZ() {
			replicated[f.placement] = replicated[f.placement].Plus(f.rates)
		}
	}
	estimate := s.in.Relay.Running(s.cluster)
	for i, p := range s.placements {
		expected := s.estimated(p, estimate)
		use := relayUse{storedShare: replicated[i].Share(ledger.ConfirmedBytes, ledger.RecordBytes), costRatio: expected.costRatio}
		if expected.storedShare > 0 {
			use.uptake = use.storedShare / expected.storedShare
		}
		s.placements[i].relay = use
	}
}

// priceRelay updates the relayed placements after a change of the load, which can take a leader below the minimum rate.
func (s *state) priceRelay(e RelayEstimate) {
	for i := range s.placements {
		p := &s.placements[i]
		if p.relay.uptake > 0 {
			expected := s.estimated(*p, e)
			p.relay.storedShare = min(1, p.relay.uptake*expected.storedShare)
			p.relay.costRatio = expected.costRatio
		}
	}
}

// useRelay proposes to relay the topics that save money at the state's load, and that are not relayed already.
func useRelay(s *state, _ float64) (Action, *state) {
	estimate := s.in.Relay.Recommended(s.cluster)
	topics := map[string]bool{}
	for key := range estimate.SavedShare {
		topics[key.Topic] = true
	}
	maps.DeleteFunc(topics, func(topic string, _ bool) bool {
		return !slices.ContainsFunc(s.byTopic[topic], func(index int) bool {
			return s.placements[index].relay.storedShare < most*s.estimated(s.placements[index], estimate).storedShare
		})
	})
	if len(topics) == 0 {
		return Action{}, s
	}
	next := s.clone()
	for topic := range topics {
		for _, index := range s.byTopic[topic] {
			next.placements[index].relay.uptake = 1
		}
	}
	next.priceRelay(estimate)

	producers := s.producers()
	maps.DeleteFunc(producers, func(key topicClient, c ledger.Counters) bool {
		return !topics[key.topic] || c[ledger.AcksAllBytes]+c[ledger.TransactionalBytes] == 0
	})
	waiting := clientSet{}
	transactional := map[string]bool{}
	for key, c := range producers {
		waiting[key.client] = true
		if c[ledger.TransactionalBytes] > 0 {
			transactional[key.topic] = true
		}
	}
	a := Action{
		Kind:  "relay",
		Title: "Replicate " + listOf(topics) + " through the relay",
		Caveat: fmt.Sprintf("It adds about %d ms for the consumers and acks=all producers of these topics. A thread that waits "+
			"for each record before it sends the next is slowed accordingly.", estimate.AddedLatency.Milliseconds()),
		Affected: parties(waiting, s.clientsOf(topics, ledger.Consume)),
	}
	if len(transactional) > 0 {
		a.Caveat += fmt.Sprintf(" Transactions write to %s. Their commits would wait for the bucket, and so delay the commits "+
			"of other applications, even on direct topics.", listOf(transactional))
	}
	if len(producers) > 0 {
		a.Caveat += " The producers' settings assume one instance per client id; instances that share an id need less."
	}
	s.tuneProducers(&a, producers, estimate.AddedLatency)
	// The producers need their settings until the topics are direct again.
	undoTuning := a.Undo
	a.Undo = nil
	s.addRelaySteps(&a, slices.Sorted(maps.Keys(topics)), estimate)
	a.Undo = append(a.Undo, undoTuning...)
	return a, next
}

// addRelaySteps adds the steps on the brokers, and their undo.
func (s *state) addRelaySteps(a *Action, topics []string, estimate RelayEstimate) {
	tools := s.in.Tools
	unselected := slices.DeleteFunc(topics, func(topic string) bool { return s.cluster.Routing[topic].IsSelected() })
	for _, warning := range estimate.Warnings {
		a.Steps = append(a.Steps, Step{Text: "At this load, " + warning + "."})
	}
	if !s.in.Agents.IsEnabled(model.RelayKey) {
		a.Steps = append(a.Steps, Step{Text: estimate.Setup}, tools.Set(model.RelayKey, "true"))
		a.Undo = append(a.Undo, tools.Set(model.RelayKey, "false"))
	} else if len(unselected) == 0 {
		a.Steps = append(a.Steps, Step{Text: "The relay is enabled. Run walbridge status --cluster to see why these topics are direct, and the remedy."})
		a.Undo = append(a.Undo, Step{Text: "Revert the remedy, if you applied one."})
	}
	if len(unselected) == 0 {
		return
	}

	var patterns []string
	for _, topic := range unselected {
		patterns = append(patterns, regexp.QuoteMeta(topic))
	}
	a.extendList(s.in, model.TopicsKey, patterns)
}

// tuneProducers adds the requests that each acks=all producer must keep in flight, and the settings of those that would
// otherwise lose throughput.
func (s *state) tuneProducers(a *Action, producers map[topicClient]ledger.Counters, latency time.Duration) {
	topicsOf := map[ledger.Client][]string{}
	for key := range s.producers() {
		topicsOf[key.client] = append(topicsOf[key.client], key.topic)
	}
	byName := func(x, y topicClient) int { return cmp.Or(x.client.Compare(y.client), cmp.Compare(x.topic, y.topic)) }
	for _, key := range slices.SortedFunc(maps.Keys(producers), byName) {
		c := producers[key]
		party := new(producerParty(key.client))
		// A request and its response are two writes. By Little's law, the requests in flight are their rate times the latency.
		requests := c[ledger.Writes] / 2 * c.Share(ledger.AcksAllBytes, ledger.RecordBytes)
		a.Steps = append(a.Steps, Step{Client: party, Text: fmt.Sprintf(
			"for its %.0f requests per second to %s, it must keep %.0f more in flight, over all its instances and threads",
			requests, key.topic, max(1, math.Ceil(requests*latency.Seconds())))})

		instances := float64(s.in.Agents.ProducerInstances(key.client.Application))
		observed := producer{
			bytesPerSecond:    c[ledger.AcksAllBytes] / instances,
			requestsPerSecond: requests / instances,
			batchBytes:        ratio(c[ledger.RecordBytes], c[ledger.Batches]),
			partitions:        s.partitionCount(key.topic),
			isTransactional:   c[ledger.TransactionalBytes] > 0,
			isLingering:       s.lingering[key.client],
			batchSizeLimit:    maxBatchSize,
		}
		for _, topic := range topicsOf[key.client] {
			observed.allPartitions += s.partitionCount(topic)
			observed.batchSizeLimit = min(observed.batchSizeLimit, batchSizeLimit(s.cluster.Topics[topic].MaxMessageBytes))
		}
		a.tune(key, observed, latency.Seconds())
	}
}

// tune adds the steps for a producer that would lose throughput with its library's defaults.
func (a *Action) tune(key topicClient, p producer, latency float64) {
	if p.batchSize(latency) == 0 {
		return
	}
	needed := p.minPartitions(latency)
	if needed > max(1, p.partitions) {
		a.IsUpperBound = true
		a.Steps = append(a.Steps, Step{Client: new(producerParty(key.client)), Text: fmt.Sprintf(
			"no safe batch size keeps its rate; give %s at least %d partitions, or do not select that topic", key.topic, needed)})
	}
	library := key.client.Library
	if library.IsJava() {
		a.configure(key.client, Step{Text: p.tuning(latency)})
		return
	}
	tuning := library.RelayTuning()
	if !p.isLingering {
		tuning.Settings = append(tuning.Settings, tuning.LingerSettings...)
	}
	if tuning.Settings != nil {
		a.configure(key.client, Step{Settings: tuning.Settings, Condition: tuning.Condition})
	}
}

func (s *state) partitionCount(topic string) (count int) {
	for _, index := range s.byTopic[topic] {
		count += len(s.placements[index].partitions)
	}
	return count
}
