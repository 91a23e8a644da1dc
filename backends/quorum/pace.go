package quorum

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/internal/sleep"
)

const (
	// RegionalReadsPerSecond is below what a regional bucket allows before it has scaled: 5,000 reads per second on GCS, and 5,500 on S3.
	// It leaves some to the daemons.
	RegionalReadsPerSecond = 4500
	// readBurst is the number of reads that may start at once within that rate.
	readBurst = 200
)

// pace waits until a read or a listing may start; see Options.MaxReads. The caller calls done when that has ended.
func (b *Bucket) pace(ctx context.Context) (done func(), _ error) {
	if b.pacer == nil {
		return func() {}, nil
	}
	if err := b.pacer.acquire(ctx, slices.ContainsFunc(b.zones, (*zone).mayBeRegional)); err != nil {
		return nil, err
	}
	start := time.Now()
	return func() { b.pacer.release(start, b.wasThrottledSince(start)) }, nil
}

// wasThrottledSince reports whether so many zones have throttled a request that the others are no read quorum. A store that is down can
// respond like one that throttles, and must not slow down the reads of the other zones.
func (b *Bucket) wasThrottledSince(t time.Time) bool {
	unthrottled := 0
	for _, z := range b.zones {
		if last := z.lastThrottled.Load(); last == nil || last.Before(t) {
			unthrottled++
		}
	}
	return unthrottled < b.readQuorum()
}

func (z *zone) recordThrottling() { z.lastThrottled.Store(new(time.Now())) }

func (z *zone) mayBeRegional() bool {
	caps := z.bucket.Caps()
	return !caps.Zonal && !caps.FreeRequests
}

// pacer admits operations in the order of their arrival. Like TCP's congestion window, its limit halves after throttling, and otherwise
// grows by one in each round trip.
type pacer struct {
	maxLimit float64
	regional *rate.Limiter
	// turn is full while an operation is at the head of the queue. released wakes that operation.
	turn, released chan struct{}

	mu sync.Mutex
	// running counts the admitted operations, and limit bounds it.
	running int
	limit   float64
	// lastHalved is when limit was last halved.
	lastHalved time.Time
}

func newPacer(maxRunning int) *pacer {
	return &pacer{
		maxLimit: float64(maxRunning), limit: float64(maxRunning), regional: rate.NewLimiter(RegionalReadsPerSecond, readBurst),
		turn: make(chan struct{}, 1), released: make(chan struct{}, 1),
	}
}

// acquire waits until an operation may start.
func (p *pacer) acquire(ctx context.Context, isRegional bool) error {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if isRegional {
		if err := sleep.For(ctx, p.regional.Reserve().Delay()); err != nil {
			return err
		}
	}
	for !p.tryAcquire() {
		select {
		case <-p.released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (p *pacer) tryAcquire() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running >= int(p.limit) {
		return false
	}
	p.running++
	return true
}

// release ends an operation. If it has started before the limit was last halved, it says nothing about the new limit.
func (p *pacer) release(start time.Time, wasThrottled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !wasThrottled:
		p.limit = min(p.limit+1/p.limit, p.maxLimit)
	case start.After(p.lastHalved):
		p.limit = max(min(p.limit, float64(p.running))/2, 1)
		p.lastHalved = time.Now()
	}
	p.running--
	select {
	case p.released <- struct{}{}:
	default:
	}
}
