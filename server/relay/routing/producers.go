package routing

import (
	"fmt"
	"slices"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// The headroom of acks=all producers. See docs/design/adr/0025-routing-acks-all.md.
const (
	// An asynchronous producer is assumed to allow at least the Java client's defaults for
	// max.in.flight.requests.per.connection and batch.size.
	defaultWindow     = 5
	defaultBatchBytes = 16 << 10
	// The limits of the agent's PipelinedConnection.
	pipelineRequests = 64
	pipelineBytes    = 4 << 20

	// A connection has no headroom from these fractions of its capacity: as predicted for the relay, as measured on the
	// direct route, and as measured through the relay.
	maxPredictedLoad = 0.5
	maxDirectLoad    = 0.8
	maxRelayedLoad   = 0.7
	// A verdict needs this many consecutive samples, so that a stall and the burst after it do not change a route.
	// Synchronous producers have no such bursts.
	asyncSamples = 3
	syncSamples  = 2
	// A producer that has overlapped requests before must wait in this many consecutive round trips. Fewer occur by
	// chance at a high latency.
	minRoundTrips = 20

	// For probationSamples after it is relayed, a connection must keep minRateRatio of its baseline: the lower quartile
	// of its last baselineSamples direct rates.
	baselineSamples  = 16
	probationSamples = 10
	minRateRatio     = 0.7
	// A request that takes this much longer than Policy.Latency indicates a stall, which lowers any producer's rate.
	stallLatency = 250 * time.Millisecond

	// A connection that closes within shortLife cannot be verified.
	shortLife = 3 * time.Second
)

const synchronousRemedy = "use asynchronous sends; if they already are, raise linger.ms or " +
	"max.in.flight.requests.per.connection"

// Producer is the traffic of one connection with acks=all requests during one interval.
type Producer struct {
	Traffic *walbridgev1.ProducerTraffic
	// Topics replaces the indexes in Traffic.
	Topics []TopicID
}

// producerState is the history of one connection.
type producerState struct {
	age time.Duration
	// directRates holds the last rates on the direct route, in bytes per second, and activeRates the last nonzero ones.
	// Both are immutable.
	directRates, activeRates []float64
	// peakDirectRate is the highest mean of directRates so far. The latest one can be low because of another leader's relay.
	peakDirectRate float64
	serial         serialRun
	verdict        provisionalVerdict
	// probation is the number of relayed samples that are still compared with directRates.
	probation int
	// overloaded and slowed count consecutive samples above the load limit and below the baseline.
	overloaded, slowed int
	// waiting counts consecutive samples in which it waited for its acknowledgements, and roundTrips their busy periods.
	waiting, roundTrips int
}

// topicProducers summarizes the producers of one topic.
type topicProducers struct {
	count, shortLived int
	// objection explains why the topic must be direct. It is not set if all producers have headroom.
	objection Explanation
	// objecting lists the ids of the connections without headroom.
	objecting []uint64
}

// assessProducers returns the next state of each producer, and the verdict for each topic that has one.
func (p Policy) assessProducers(
	previous State, samples map[TopicID]Sample, producers []Producer, interval time.Duration,
) (map[uint64]producerState, map[TopicID]topicProducers) {
	states := make(map[uint64]producerState, len(producers))
	topics := map[TopicID]topicProducers{}
	for _, producer := range producers {
		t := producer.Traffic
		// Responses are in order, so one relayed topic delays all topics of the connection.
		relayed := slices.ContainsFunc(producer.Topics, func(id TopicID) bool { return previous.Routes[id].Relayed })
		state, problem := p.observeProducer(previous.producers[t.GetId()], t, relayed, interval)
		state.serial = state.serial.extend(t, relayed, leaderShare(producer.Topics, samples), interval)
		switch {
		case t.GetTransactional():
			problem = Explanation{"is transactional", acceptsLatency}
		case t.GetThrottled():
			problem = Explanation{"is throttled, which suspends pipelining", "raise its quota"}
		case slices.ContainsFunc(producer.Topics, func(id TopicID) bool { return samples[id].isOptedOut() }):
			problem = Explanation{"also writes to a topic that must stay direct", "use a separate producer for that topic"}
		case state.waitsForSeveralLeaders():
			problem = Explanation{"is latency-bound", synchronousRemedy + "; if it keeps its rate, " + includeTopic}
		}
		state.verdict = state.nextVerdict(relayed, problem.isSet(), float64(t.GetBytes())/interval.Seconds(), interval)
		states[t.GetId()] = state
		for _, id := range producer.Topics {
			topic := topics[id]
			topic.count++
			if t.GetClosed() && state.age <= shortLife {
				topic.shortLived++
			}
			if problem.isSet() {
				topic.objecting = append(topic.objecting, t.GetId())
			}
			if problem.isSet() && !topic.objection.isSet() {
				topic.objection = Explanation{fmt.Sprintf("acks=all producer %.64q %s", t.GetClientId(), problem.Reason), problem.Remedy}
			}
			topics[id] = topic
		}
	}
	return states, topics
}

// observeProducer returns the state after an interval. problem is set if the producer is latency-bound.
func (p Policy) observeProducer(
	s producerState, t *walbridgev1.ProducerTraffic, relayed bool, interval time.Duration,
) (next producerState, problem Explanation) {
	s.age += interval
	rate := float64(t.GetBytes()) / interval.Seconds()
	if !relayed {
		s.directRates = appendRate(s.directRates, rate)
		if rate > 0 {
			s.activeRates = appendRate(s.activeRates, rate)
		}
		s.probation, s.slowed = probationSamples, 0
		var sum float64
		for _, r := range s.directRates {
			sum += r
		}
		s.peakDirectRate = max(s.peakDirectRate, sum/baselineSamples)
	}
	if t.GetRequests() == 0 {
		s.overloaded, s.waiting = 0, 0
		return s, Explanation{}
	}
	latency := meanLatency(t)
	var baseline float64
	if len(s.directRates) > 0 {
		baseline = slices.Sorted(slices.Values(s.directRates))[len(s.directRates)/4]
	}

	// A producer that waits for its acknowledgements in several threads fills neither its window nor its batches. Only
	// its rate shows that it is latency-bound. Samples count once the followers have moved, and not during a stall.
	if relayed && s.probation > 0 && latency >= p.Latency/2 && latency <= p.Latency+stallLatency {
		s.probation--
		// Waiting explains a lower rate only if the connection is busy for at least the lost fraction of the time.
		s.slowed = countIf(s.slowed, rate < minRateRatio*baseline && busyFraction(t, interval) >= 1-minRateRatio)
		if s.slowed >= asyncSamples {
			return s, Explanation{
				fmt.Sprintf("slowed from %.2g to %.2g MB/s when relayed", baseline/1e6, rate/1e6),
				"use asynchronous sends, or raise batch.size and buffer.memory",
			}
		}
	}

	// A producer that blocks on a future or on flush drains its connection in every round trip, whatever its window.
	// Random arrivals do that in at most 37 % of the time. A timer can do it too, but keeps its direct rate.
	drained := float64(t.GetBusyPeriods()) * latency.Seconds() / interval.Seconds()
	keepsRate := rate >= minRateRatio*baseline && rate*minRateRatio <= baseline
	if s.waiting = countIf(s.waiting, relayed && drained >= maxRelayedLoad && !keepsRate); s.waiting <= 1 {
		s.roundTrips = 0
	}
	if s.roundTrips += int(t.GetBusyPeriods()); s.waiting >= asyncSamples && s.roundTrips >= minRoundTrips &&
		t.GetMaxInFlight() > 1 {
		return s, Explanation{"is latency-bound", "use asynchronous sends, and flush less often"}
	}

	window := float64(max(1, t.GetMaxInFlight()))
	load, remedy := producerLoad(t, window, t.GetMultiPartition(), latency, interval)
	overloaded := load >= maxRelayedLoad
	if !relayed {
		if window > 1 {
			window = max(window, defaultWindow)
		}
		// Java's sticky partitioner combines partitions only once its window is full, so assume that any client can.
		load, remedy = producerLoad(t, window, true, latency+p.Latency, interval)
		overloaded = load >= maxPredictedLoad || directLoad(t, interval) >= maxDirectLoad
	}
	if s.overloaded = countIf(s.overloaded, overloaded); s.overloaded >= asyncSamples ||
		window == 1 && s.overloaded >= syncSamples {
		return s, Explanation{"is latency-bound", remedy}
	}
	return s, Explanation{}
}

// appendRate returns a copy of rates with one more, limited to the last baselineSamples.
func appendRate(rates []float64, rate float64) []float64 {
	return append(slices.Clone(rates[max(0, len(rates)+1-baselineSamples):]), rate)
}

func meanLatency(t *walbridgev1.ProducerTraffic) time.Duration {
	return time.Duration(t.GetRequestMicros()/uint64(max(1, t.GetRequests()))) * time.Microsecond
}

// busyFraction returns the fraction of the interval in which a connection had a request in flight.
func busyFraction(t *walbridgev1.ProducerTraffic, interval time.Duration) float64 {
	return float64(t.GetBusyMicros()) / 1e6 / interval.Seconds()
}

// directLoad returns the fraction of its capacity that a connection uses on the direct route, where the broker handles
// one request at a time.
func directLoad(t *walbridgev1.ProducerTraffic, interval time.Duration) float64 {
	load, _ := producerLoad(t, 1, t.GetMultiPartition(), meanLatency(t), interval)
	return load
}

// producerLoad returns the fraction of its capacity that a connection needs with a window of requests in flight at a
// latency, and the remedy for the tightest limit. By Little's law, it needs its rate times the latency in flight.
// combines reports whether a request can carry several partitions.
func producerLoad(
	t *walbridgev1.ProducerTraffic, window float64, combines bool, latency, interval time.Duration,
) (load float64, remedy string) {
	inFlight := func(count uint64) float64 { return float64(count) * latency.Seconds() / interval.Seconds() }
	requests := inFlight(uint64(t.GetRequests()))
	if t.GetMaxInFlight() <= 1 { // Its requests may not grow with the latency.
		return requests, synchronousRemedy
	}
	// A full window makes requests grow, until each carries a full batch for the busiest partition.
	bytes := t.GetMaxPartitionBytes()
	if !combines {
		bytes = t.GetBytes()
	}
	load = inFlight(bytes) / (window * float64(max(t.GetMaxBatchBytes(), defaultBatchBytes)))
	remedy = "raise batch.size and linger.ms" // Only batches that fill reveal a larger batch.size.
	if window < defaultWindow {
		remedy += ", or max.in.flight.requests.per.connection"
	}
	if l := requests / pipelineRequests; l > load {
		load, remedy = l, "raise linger.ms"
	}
	if l := inFlight(t.GetBytes()) / pipelineBytes; l > load {
		load, remedy = l, "set compression.type, or use more producer instances"
	}
	return load, remedy
}

// countIf returns the length of a run of true conditions.
func countIf(count int, condition bool) int {
	if condition {
		return count + 1
	}
	return 0
}
