package plan

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/walbridge/walbridge/report/ledger"
)

// This file computes the settings with which an acks=all producer keeps its throughput on a relayed topic.
//
// Its formulas follow from Little's law: the amount in flight equals the rate times the latency. The relay raises the latency,
// so a producer must keep more bytes in flight to sustain the same rate. But a producer can have only a few batches of each
// partition in flight, and only a few requests to each broker. These numbers are its in-flight limit.
//
// A broker cannot see the limit. An application or its framework can lower it, whatever the library. So the advice assumes a
// limit of one, and the remedy is usually a larger batch size. If that is not enough, a step demands a higher limit.

const (
	// latencyHeadroom is the multiple of the predicted latency at which a producer must still sustain its rate.
	latencyHeadroom = 2
	// minFill is the fraction of a full batch or request that is sure to be used. The next record or batch may not fit.
	minFill = 0.5

	// minBatchSize is the smallest batch size to recommend, in bytes. It is twice the default of the Java client.
	minBatchSize = 32 << 10
	// maxBatchSize is the largest batch size to recommend, in bytes. It is half of the default max.message.bytes. If a broker
	// rejects a batch as too large, the Java client splits it into batches of batch.size. A batch.size above
	// max.message.bytes therefore makes the client retry forever.
	maxBatchSize = 512 << 10
	// maxRequestBytes is the Java client's default max.request.size. That many requests of this size, filled to minFill, also fit
	// into the bytes that the agent pipelines for one connection.
	maxRequestBytes = 1 << 20
	// defaultBufferMemory is the Java client's default buffer.memory, in bytes.
	defaultBufferMemory = 32 << 20
)

// waitsForFollowers reports whether a listed producer's flow uses acks=all without transactions. The relay does not slow a
// producer with other acks, and the settings of a transactional producer do not follow from its rate.
func (f flow) waitsForFollowers() bool {
	return f.isListedProducer() && f.rates[ledger.AcksAllBytes] > 0 && f.rates[ledger.TransactionalBytes] == 0
}

// waitingProducers returns the producers that write to some topics with acks=all.
func (s *state) waitingProducers(topics topicSet) clientSet {
	producers := clientSet{}
	for _, f := range s.flows {
		if f.waitsForFollowers() && topics[f.Topic] {
			producers[f.Client] = true
		}
	}
	return producers
}

// hasUnlistedWaitingProducer reports whether a producer whose name is not known writes to one of some topics with acks=all.
func (s *state) hasUnlistedWaitingProducer(topics topicSet) bool {
	return slices.ContainsFunc(s.flows, func(f flow) bool { return topics[f.Topic] && !f.IsListed() && f.rates[ledger.AcksAllBytes] > 0 })
}

// tuneProducers appends the steps with which some producers sustain their rates if the relay adds a latency. s must be the state
// after the action, because the earlier actions decide how many partitions and brokers each instance uses.
func (s *state) tuneProducers(action *Action, producers clientSet, addedLatency time.Duration) {
	if len(producers) == 0 {
		return
	}
	action.addCaveat("The producers' steps allow for twice the relay's predicted latency. They assume one instance per client id, " +
		"and one request in flight unless they demand more. Keep any size or linger that is already larger.")
	// All topics of a producer count, because their batches share its settings, its connections and its in-flight limit.
	flowsByClient := map[ledger.Client][]flow{}
	for _, f := range s.flows {
		if f.isListedProducer() && producers[f.Client] {
			flowsByClient[f.Client] = append(flowsByClient[f.Client], f)
		}
	}
	for _, client := range producers.sorted() {
		load := s.newProducerLoad(client, flowsByClient[client], latencyHeadroom*addedLatency.Seconds())
		load.addSteps(action)
	}
}

// producerLoad describes the acks=all traffic of a producer's busiest instance.
type producerLoad struct {
	client ledger.Client
	// latencySeconds is the latency that the settings must allow for.
	latencySeconds float64
	// instances is the number of instances in each zone.
	instances float64
	// partitionRate and brokerRate are the bytes per second that one instance sends to its busiest partition and broker.
	partitionRate float64
	brokerRate    float64
	// requestRate is the highest number of requests per second that one instance sends to a broker.
	requestRate float64
	// partitions is the number of partitions in all topics of the producer.
	partitions int
	// batchSizeLimit is the largest batch size that is safe for all topics of the producer, in bytes.
	batchSizeLimit float64
	// earlierLingerMS is the linger.ms that an earlier action has set, or 0. The tuning must not lower it again.
	earlierLingerMS int
}

func (s *state) newProducerLoad(client ledger.Client, flows []flow, latencySeconds float64) producerLoad {
	load := producerLoad{client: client, latencySeconds: latencySeconds, batchSizeLimit: maxBatchSize}
	if s.lingering[client] {
		load.earlierLingerMS = lingerMS
	}

	// A route leads from the instances in one zone to a partition or to a broker.
	type route struct {
		zone   string
		target int
	}
	partitionRates := map[route]float64{}
	brokerRates := map[route]float64{}
	requestRates := map[route]float64{}
	zones := map[string]bool{}
	topics := topicSet{}
	for _, f := range flows {
		zone := f.PeerZone
		if f.isZoneAssumed() {
			zone = "" // A single instance may be behind the flows of all zones.
		}
		zones[zone] = true
		topics[f.Topic] = true

		p := s.placements[f.placement]
		logRate := s.logRate(p)
		for _, index := range p.partitions {
			partition := s.cluster.Partitions[index]
			share := ratio(partition.Rate, logRate)
			rate := f.rates[ledger.AcksAllBytes] * share
			toBroker := route{zone: zone, target: int(partition.Leader)}
			partitionRates[route{zone: zone, target: index}] += rate
			brokerRates[toBroker] += rate
			requestRates[toBroker] += f.rates.AcksAllRequests() * share
		}
	}

	load.instances = float64(max(1, s.env.agents.ProducerInstances(client.Application)/len(zones)))
	for _, rate := range partitionRates {
		load.partitionRate = max(load.partitionRate, rate/load.instances)
	}
	for _, rate := range brokerRates {
		load.brokerRate = max(load.brokerRate, rate/load.instances)
	}
	for _, rate := range requestRates {
		load.requestRate = max(load.requestRate, rate/load.instances)
	}
	for topic := range topics {
		load.partitions += s.partitionCount(topic)
		maxMessageBytes := s.cluster.Topics[topic].MaxMessageBytes
		if maxMessageBytes > 0 {
			load.batchSizeLimit = min(load.batchSizeLimit, float64(max(1, maxMessageBytes/2)))
		}
	}
	return load
}

// inFlightLimit is how many batches of one partition, and how many requests to one broker, a producer has in flight.
type inFlightLimit struct{ batches, requests int }

var oneRequest = inFlightLimit{batches: 1, requests: 1}

// neededInFlightLimit returns oneRequest if that sustains the rate, and otherwise the highest limit of the producer's library.
func (p producerLoad) neededInFlightLimit() inFlightLimit {
	if p.overload(oneRequest) <= 1 {
		return oneRequest
	}
	traits := p.client.Library.Traits()
	return inFlightLimit{batches: traits.MaxBatchesInFlight, requests: max(traits.MaxBatchesInFlight, traits.MaxRequestsInFlight)}
}

// overload returns the producer's rate, divided by the rate that an in-flight limit sustains with the largest batches and requests.
func (p producerLoad) overload(limit inFlightLimit) float64 {
	largestBatch := max(p.batchSizeLimit, float64(p.client.Library.Traits().DefaultBatchBytes))
	return max(p.neededSize(p.partitionRate, limit.batches)/largestBatch, p.neededSize(p.brokerRate, limit.requests)/maxRequestBytes)
}

// neededSize returns the size of the batches or requests that sustain a rate, in bytes. It solves
//
//	rate × latency = inFlight × minFill × size
func (p producerLoad) neededSize(bytesPerSecond float64, inFlight int) float64 {
	return bytesPerSecond * p.latencySeconds / (float64(inFlight) * minFill)
}

// neededRequests returns how many requests must be in flight to a broker if they get no larger.
func (p producerLoad) neededRequests() float64 { return math.Ceil(p.requestRate * p.latencySeconds) }

// lingerMS returns the linger.ms to recommend, or 0 if the library's default suffices.
func (p producerLoad) lingerMS() int {
	const stepMS = 10
	tuning := p.client.Library.Traits().RelayTuning
	if !tuning.BusyWaits {
		return tuning.LingerMS
	}
	latencyMS := math.Round(p.latencySeconds * 1000)
	return max(tuning.LingerMS, stepMS*int(math.Ceil(latencyMS/stepMS)))
}

// batchSize returns the batch size to recommend, in bytes. It is a power of two, unless the limit applies.
func (p producerLoad) batchSize() int {
	needed := max(p.neededSize(p.partitionRate, p.neededInFlightLimit().batches), minBatchSize)
	powerOfTwo := math.Exp2(math.Ceil(math.Log2(needed)))
	return int(min(powerOfTwo, p.batchSizeLimit))
}

// addSteps appends the producer's settings, and any other change that it needs.
func (p producerLoad) addSteps(action *Action) {
	traits := p.client.Library.Traits()
	intervalMS := math.Ceil(p.latencySeconds * 1000)
	if traits.BatchSize == "" { // We know no setting of this library.
		if p.neededRequests() > 1 {
			p.demand(action, fmt.Sprintf("collect its records so that it sends each broker at most one request every %.0f ms, or keep "+
				"at least %.0f requests in flight to each broker", intervalMS, p.neededRequests()))
		}
		return
	}

	action.configure(asProducer(p.client), p.settingsStep())
	if traits.RelayTuning.BusyWaits {
		action.addCaveat("An idempotent librdkafka producer busy-waits for acks that take longer than its linger.ms. The recommended " +
			"value avoids that, and delays each record by half of that value on average.")
	}
	if p.neededRequests() > 1 {
		action.addCaveat("A producer's settings work only if it sends asynchronously. A thread that waits for each record can count on "+
			"only one request every %.0f ms, and some producers now send more.", intervalMS)
	}
	needed := p.neededInFlightLimit()
	if needed != oneRequest && traits.MaxInFlight == nil {
		p.demand(action, fmt.Sprintf("keep %d requests in flight to each broker", needed.requests))
	}
	if instances := math.Ceil(p.overload(needed) * p.instances); instances > p.instances {
		p.demand(action, fmt.Sprintf("divide its load among at least %.0f instances per zone", instances))
	}
}

// demand appends a step that no setting can take, and that the producer's owners may be unable to take.
func (p producerLoad) demand(action *Action, instruction string) {
	action.configure(asProducer(p.client), Step{Text: instruction + "; otherwise do not relay its topics"})
	if action.Condition == "" {
		action.Condition = "A producer that cannot meet the condition in its step must stay on direct topics."
	}
}

// settingsStep returns the step with the producer's settings, in the syntax of its library.
func (p producerLoad) settingsStep() Step {
	traits := p.client.Library.Traits()
	batchSize := p.batchSize()
	var settings []string
	if batchSize > traits.DefaultBatchBytes {
		settings = traits.BatchSizeSettings(batchSize)
	}
	// The Java client reserves a whole batch for each partition. If that exceeds the default buffer, the advice is twice as
	// much, which leaves the second half for the batches in flight.
	openBatchBytes := p.partitions * batchSize
	if p.client.Library.IsJava() && openBatchBytes > defaultBufferMemory {
		settings = append(settings, fmt.Sprint("buffer.memory=", 2*openBatchBytes))
	}
	settings = slices.Concat(settings, traits.RelayTuning.Settings)
	if p.neededInFlightLimit() != oneRequest {
		settings = slices.Concat(settings, traits.MaxInFlight)
	}
	if p.lingerMS() > p.earlierLingerMS {
		settings = slices.Concat(settings, p.client.Library.LingerSettings(p.lingerMS()))
	}
	return Step{
		Settings:  settings,
		Condition: traits.RelayTuning.Condition,
		Text:      "keep the default batch size, or at least " + traits.BatchSizeSettings(batchSize)[0],
	}
}
