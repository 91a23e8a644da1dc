package bill

import (
	"fmt"
	"math"
)

const (
	// These are the Java client's defaults: max.in.flight.requests.per.connection, batch.size, linger.ms and buffer.memory.
	defaultWindow       = 5
	defaultBatchSize    = 16 << 10
	defaultLingerMS     = 5
	defaultBufferMemory = 32 << 20

	// maxBatchSize is half of the default max.message.bytes. If a broker rejects a batch as too large, the Java client
	// splits it into batches of batch.size, so a batch.size above that limit makes it retry forever.
	maxBatchSize = 512 << 10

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
	// isLingering is set if an earlier action has raised linger.ms, which the tuning must not lower again.
	isLingering bool
	// batch.size applies to all topics of a client. These are their partitions, and the largest size that suits them all.
	allPartitions  int
	batchSizeLimit float64
}

// batchSizeLimit returns the largest batch.size to recommend, given a topic's max.message.bytes or 0.
func batchSizeLimit(maxMessageBytes int) float64 {
	if maxMessageBytes <= 0 {
		return maxBatchSize
	}
	return min(maxBatchSize, float64(maxMessageBytes/2))
}

// window returns the batches that one partition can have in flight.
func (p producer) window() float64 {
	if p.isTransactional { // The agent does not pipeline transactional requests.
		return 1
	}
	return defaultWindow
}

// batchSize returns the batch.size with which the producer keeps its rate if each request takes latency seconds, or 0 if
// it probably needs no tuning. It assumes the Java client's defaults, and never exceeds the limit.
func (p producer) batchSize(latency float64) float64 {
	// By Little's law, a partition has its rate times the latency in flight. Its window has one batch per request.
	inFlight := p.bytesPerSecond / float64(max(1, p.partitions)) * latency
	if inFlight < maxLoad*p.window()*max(p.batchBytes, defaultBatchSize) {
		return 0
	}
	size := max(inFlight/(p.window()*targetLoad), 2*defaultBatchSize)
	return min(math.Exp2(math.Ceil(math.Log2(size))), p.batchSizeLimit)
}

// minPartitions returns the partitions that the producer needs with the largest batch.size.
func (p producer) minPartitions(latency float64) int {
	return int(math.Ceil(p.bytesPerSecond * latency / (maxLoad * p.window() * max(1, p.batchSizeLimit))))
}

// tuning returns the instruction for a Java producer that needs a larger batch.size.
func (p producer) tuning(latency float64) string {
	batchSize := p.batchSize(latency)
	settings := fmt.Sprintf("set batch.size=%.0f (at most %.0f)", batchSize, p.batchSizeLimit)
	// Each partition has one open batch. The second is for the batches in flight.
	open := float64(p.allPartitions) * batchSize
	if open > defaultBufferMemory {
		settings += fmt.Sprintf(" and buffer.memory=%.0f", 2*open)
	}
	if p.isTransactional {
		return fmt.Sprintf("%s, and commit at most every %.0f ms (Streams: commit.interval.ms)",
			settings, roundUp(1000*commitLatencies*latency, 100))
	}
	instances := math.Ceil(p.bytesPerSecond * latency / (maxLoad * pipelineBytes))
	if instances > 1 {
		return fmt.Sprintf("%s, and use %.0f producer instances or compression", settings, instances)
	}
	if p.isLingering {
		return settings
	}
	// Batches grow by themselves once the window is full. A longer linger.ms would keep requests from overlapping.
	linger := defaultLingerMS * max(1, p.requestsPerSecond*latency/(targetLoad*pipelineRequests))
	return fmt.Sprintf("%s, with linger.ms=%.0f", settings, roundUp(linger, 10))
}

func roundUp(x, step float64) float64 { return math.Ceil(x/step) * step }
