package routing

import (
	"fmt"
	"math"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// targetLoad is half of the load from which the agent finds a producer latency-bound.
	targetLoad = 0.25
	// minBatchSize is twice the Java client's default batch.size.
	minBatchSize = 32 << 10
	// pipelineBytes is what the agent lets one connection have in flight.
	pipelineBytes = 4 << 20
	// commitLatencies is the commit interval at which a transaction waits for a tenth of the time.
	commitLatencies = 10
)

// Remedy returns the client settings with which a producer keeps its observed rate on a relayed topic.
func Remedy(p *walbridgev1.Producer) string {
	if p.GetThrottled() {
		return "raise its quota: throttling suspends produce pipelining"
	}
	// At the target load, each request carries the records of this many seconds.
	linger := p.GetLatencySeconds() / (p.GetWindow() * targetLoad)
	batch := math.Exp2(math.Ceil(math.Log2(max(p.GetPartitionBytesPerSecond()*linger, minBatchSize))))
	remedy := fmt.Sprintf("set at least batch.size=%.0f", batch)
	switch instances := math.Ceil(p.GetBytesPerSecond() * p.GetLatencySeconds() / (2 * targetLoad * pipelineBytes)); {
	case p.GetTransactional():
		return fmt.Sprintf("%s, and commit at most every %.0f ms (Streams: commit.interval.ms)",
			remedy, roundUp(1000*commitLatencies*p.GetLatencySeconds(), 100))
	case p.GetWindow() <= 1: // Its batches grow while it waits, so linger.ms would only add latency.
		return "if it waits for each response, send asynchronously; otherwise " + remedy
	case instances > 1:
		return fmt.Sprintf("%s, and use %.0f producer instances or compression", remedy, instances)
	}
	return fmt.Sprintf("%s and linger.ms=%.0f", remedy, roundUp(1000*linger, 10))
}

func roundUp(x, step float64) float64 { return math.Ceil(x/step) * step }
