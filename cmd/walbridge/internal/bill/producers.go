package bill

import (
	"fmt"
	"math"
)

const (
	// These are the Java client's defaults: max.in.flight.requests.per.connection, batch.size and linger.ms.
	defaultWindow    = 5
	defaultBatchSize = 16 << 10
	defaultLingerMS  = 5

	// The agent lets one connection have this many requests, and this many bytes, in flight.
	pipelineRequests = 64
	pipelineBytes    = 4 << 20

	// A producer needs tuning from maxLoad, the fraction of its window that it would use. The settings aim at targetLoad.
	maxLoad    = 0.5
	targetLoad = 0.25

	// commitLatencies is the commit interval, in request latencies, at which a transaction waits for a tenth of the time.
	commitLatencies = 10
)

// producer is the acks=all traffic of one client to one topic.
type producer struct {
	bytesPerSecond    float64
	requestsPerSecond float64
	batchBytes        float64
	partitions        int
	isTransactional   bool
}

// tuning returns the settings with which the producer keeps its rate if each request takes latency seconds, or "" if it
// probably needs none. It assumes the Java client's defaults.
func (p producer) tuning(latency float64) string {
	window := float64(defaultWindow)
	if p.isTransactional { // The agent does not pipeline transactional requests.
		window = 1
	}
	// By Little's law, a partition has its rate times the latency in flight. Its window has one batch per request.
	inFlight := p.bytesPerSecond / float64(max(1, p.partitions)) * latency
	if inFlight < maxLoad*window*max(p.batchBytes, defaultBatchSize) {
		return ""
	}
	batchSize := max(inFlight/(window*targetLoad), 2*defaultBatchSize)
	settings := fmt.Sprintf("set at least batch.size=%.0f", math.Exp2(math.Ceil(math.Log2(batchSize))))
	if p.isTransactional {
		return fmt.Sprintf("%s, and commit at most every %.0f ms (Streams: commit.interval.ms)",
			settings, roundUp(1000*commitLatencies*latency, 100))
	}
	instances := math.Ceil(p.bytesPerSecond * latency / (maxLoad * pipelineBytes))
	if instances > 1 {
		return fmt.Sprintf("%s, and use %.0f producer instances or compression", settings, instances)
	}
	// Batches grow by themselves once the window is full. A longer linger.ms would keep requests from overlapping.
	linger := defaultLingerMS * max(1, p.requestsPerSecond*latency/(targetLoad*pipelineRequests))
	return fmt.Sprintf("%s, with linger.ms=%.0f", settings, roundUp(linger, 10))
}

func roundUp(x, step float64) float64 { return math.Ceil(x/step) * step }
