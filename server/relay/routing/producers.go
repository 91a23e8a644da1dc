package routing

import (
	"fmt"
	"math"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// The agent finds a producer latency-bound from maxLoad.
	maxLoad, targetLoad = 0.5, 0.25
	// minBatchSize is twice the Java client's default batch.size, and defaultLinger its linger.ms.
	minBatchSize, defaultLinger = 32 << 10, 5
	// The agent lets one connection have this much in flight.
	pipelineRequests, pipelineBytes = 64, 4 << 20
	// commitLatencies is the commit interval at which a transaction waits for a tenth of the time.
	commitLatencies = 10
)

// EstimateRemedy is [Remedy] for a producer whose connections were not measured, or "" if it probably has headroom. It
// assumes the Java client's defaults, and sets p's window and load.
func EstimateRemedy(p *walbridgev1.Producer) string {
	const window, defaultBatchSize = 5, minBatchSize / 2
	if p.Window = window; p.GetTransactional() {
		p.Window = 1
	}
	p.Load = p.GetLatencySeconds() * p.GetPartitionBytesPerSecond() / float64(max(p.GetMaxBatchBytes(), defaultBatchSize)) / p.Window
	if p.Load < maxLoad {
		return ""
	}
	return Remedy(p)
}

// Remedy returns the client settings with which a producer keeps its observed rate on a relayed topic.
func Remedy(p *walbridgev1.Producer) string {
	latency := p.GetLatencySeconds()
	batch := max(p.GetPartitionBytesPerSecond()*latency/(p.GetWindow()*targetLoad), minBatchSize)
	remedy := fmt.Sprintf("set at least batch.size=%.0f", math.Exp2(math.Ceil(math.Log2(batch))))
	switch instances := math.Ceil(p.GetBytesPerSecond() * latency / (maxLoad * pipelineBytes)); {
	case p.GetLoad() < maxLoad:
		return "none: it is transactional, but would keep its rate on a selected topic"
	case p.GetThrottled():
		return "raise its quota: throttling suspends produce pipelining"
	case p.GetTransactional():
		return fmt.Sprintf("%s, and commit at most every %.0f ms (Streams: commit.interval.ms)",
			remedy, roundUp(1000*commitLatencies*latency, 100))
	case p.GetWindow() <= 1:
		return "if it waits for each response, send asynchronously; otherwise " + remedy + ", and select its topics"
	case instances > 1:
		return fmt.Sprintf("%s, and use %.0f producer instances or compression", remedy, instances)
	}
	// Batches grow by themselves once the window is full. A longer linger.ms would keep requests from overlapping.
	linger := defaultLinger * max(1, p.GetRequestsPerSecond()*latency/(targetLoad*pipelineRequests))
	return fmt.Sprintf("%s, with linger.ms=%.0f", remedy, roundUp(linger, 10))
}

func roundUp(x, step float64) float64 { return math.Ceil(x/step) * step }
