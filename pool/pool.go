// Package pool pre-warms items that are slow to create. The daemon uses it for object writers: creating an object in a
// GCS Rapid bucket takes many times as long as appending to an open object.
//
// A [LoadingQueue] is a FIFO queue that fills itself in the background. To create an item is to "load" it, and the
// number of items that are ready is the queue's "depth". The target depth follows from the rate of Gets and the duration
// of a load, so that the queue does not run empty in a burst, and does not load items only to discard them.
//
// pool.go has the callers' side, run.go the background loop, and sizing.go the estimates.
package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// ErrClosed is returned by Get after Run has ended.
var ErrClosed = errors.New("pool closed")

// callTimeout limits one call of Load or Discard. A load is also limited by MaxItemAge.
const callTimeout = 5 * time.Second

// Options configure a LoadingQueue. The zero value of a field is its default.
type Options[T any] struct {
	// Load creates one item. Required. Up to LoadConcurrency goroutines call it at once. It must return soon after its
	// ctx is done.
	Load func(ctx context.Context) (T, error)
	// Discard disposes of an item that will not be handed out. It is called exactly once for each such item, by up to
	// LoadConcurrency goroutines at once, and must return soon after its ctx is done. Default: no-op.
	Discard func(ctx context.Context, item T)

	// MaxItemAge is the age, counted from the start of its load, at which an item is discarded. Default 2 minutes.
	MaxItemAge time.Duration
	// LoadConcurrency is the maximum number of concurrent loads. It limits the sustained rate of Gets to LoadConcurrency
	// divided by the duration of one load. Default 16.
	LoadConcurrency int
	// MinDepth is the number of items that an idle queue keeps ready for a burst. Default 4.
	MinDepth int
	// OnDemand loads nothing before the first Get. Default: MinDepth items are loaded at the start.
	OnDemand bool
	// MaxDepth is the maximum number of items that are ready or loading for future Gets. Default 256.
	MaxDepth int

	// Registerer registers the walbridge_pool_* metrics. Default: none.
	Registerer prometheus.Registerer
}

func (o Options[T]) withDefaults() Options[T] {
	o.MaxItemAge = cmp.Or(o.MaxItemAge, 2*time.Minute)
	o.LoadConcurrency = cmp.Or(o.LoadConcurrency, 16)
	o.MinDepth = cmp.Or(o.MinDepth, 4)
	o.MaxDepth = cmp.Or(o.MaxDepth, 256)
	o.MaxDepth = max(o.MaxDepth, o.MinDepth)
	if o.Discard == nil {
		o.Discard = func(context.Context, T) {}
	}
	return o
}

// LoadingQueue is a FIFO queue that fills itself by calling Load. All methods are safe for concurrent use.
type LoadingQueue[T any] struct {
	opts Options[T]
	// changed wakes Run after a change that may require more loads.
	changed chan struct{}
	// background tracks the goroutines that call Load and Discard.
	background sync.WaitGroup
	// discardSlots is a semaphore that limits the concurrent calls of Discard.
	discardSlots chan struct{}
	waitSeconds  prometheus.Histogram

	mu sync.Mutex
	// ready has the items in the order in which their loads ended. It is empty while a Get waits.
	ready []item[T]
	// waiters has the blocked Gets in the order of their arrival.
	waiters []waiter[T]
	// loading is the set of the loads in progress.
	loading  map[*load]struct{}
	demand   demand
	loadTime loadTime
	// failures counts the rounds of failed loads since the last successful load.
	failures int
	// retryAt is the end of the backoff after a failure. No load starts before it.
	retryAt  time.Time
	isClosed bool
	stats    Stats
}

type item[T any] struct {
	value     T
	expiresAt time.Time
}

func (i item[T]) isExpired(now time.Time) bool { return !now.Before(i.expiresAt) }

// waiter receives the item of one blocked Get. The channel has room for that item, so that sending never blocks. Closing
// the queue closes the channel.
type waiter[T any] chan T

// New returns an empty queue. Run fills it.
func New[T any](opts Options[T]) *LoadingQueue[T] {
	opts = opts.withDefaults()
	q := &LoadingQueue[T]{
		opts:         opts,
		changed:      make(chan struct{}, 1),
		discardSlots: make(chan struct{}, opts.LoadConcurrency),
		loading:      map[*load]struct{}{},
	}
	q.registerMetrics()
	return q
}

// Get returns the oldest item, which then belongs to the caller. If no item is ready, Get waits, and waiting Gets are
// served in order. If ctx is done, the error wraps ctx.Err() and, if the last load failed, that load's error. After Run
// has returned, Get fails with ErrClosed.
func (q *LoadingQueue[T]) Get(ctx context.Context) (T, error) {
	var none T
	if err := ctx.Err(); err != nil {
		return none, fmt.Errorf("pool: %w", err)
	}
	start := time.Now()
	w := q.enqueue(start)
	select {
	case value, isServed := <-w:
		return q.finishGet(start, value, isServed)
	case <-ctx.Done():
	}
	if err := q.withdraw(w, ctx.Err()); err != nil {
		return none, err
	}
	// The waiter was served or closed while ctx ended. An item must not be lost, so it goes to the caller.
	value, isServed := <-w
	return q.finishGet(start, value, isServed)
}

// DiscardReady discards the items that are ready, and so has them replaced. Call it if an item has become unusable while it
// waited, for a cause that probably affects the others too.
func (q *LoadingQueue[T]) DiscardReady() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, ready := range q.ready {
		q.stats.DiscardedExpired++
		q.discard(ready)
	}
	q.ready = nil
	q.wake()
}

// enqueue returns the waiter of a new Get. If an item is ready, the waiter already has it.
func (q *LoadingQueue[T]) enqueue(now time.Time) waiter[T] {
	w := make(waiter[T], 1)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.isClosed {
		close(w)
		return w
	}
	defer q.wake()
	q.demand.addGet(now, q.loadTime.mean())
	q.discardExpired(now)
	if len(q.ready) == 0 {
		q.waiters = append(q.waiters, w)
		return w
	}
	w <- q.ready[0].value
	q.ready = slices.Delete(q.ready, 0, 1)
	q.stats.Acquired++
	q.stats.AcquiredWarm++
	return w
}

// finishGet turns the result of receiving from a waiter into the result of Get.
func (q *LoadingQueue[T]) finishGet(start time.Time, value T, isServed bool) (T, error) {
	if !isServed {
		return value, ErrClosed
	}
	q.waitSeconds.Observe(time.Since(start).Seconds())
	return value, nil
}

// withdraw removes the waiter of a canceled Get, and returns the error for that Get. It returns nil if the waiter has
// already been served or closed.
func (q *LoadingQueue[T]) withdraw(w waiter[T], cause error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.waiters, w)
	if i < 0 {
		return nil
	}
	q.waiters = slices.Delete(q.waiters, i, i+1)
	if q.failures > 0 {
		return fmt.Errorf("pool: %w; last load: %w", cause, q.stats.LastError)
	}
	return fmt.Errorf("pool: %w", cause)
}

// wake makes Run take another step. It never blocks.
func (q *LoadingQueue[T]) wake() {
	select {
	case q.changed <- struct{}{}:
	default: // A step is already due.
	}
}
