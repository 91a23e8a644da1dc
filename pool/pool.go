// Package pool pre-warms items that are slow to create, such as object writers.
//
// A [LoadingQueue] is a FIFO queue that fills itself. Its target depth follows from the rate of Gets and the duration
// of a load (sizing.go), so that it does not run empty in a burst, and does not make items only to discard them.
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
	// Load makes one item. Required. Up to LoadConcurrency goroutines call it at once. It must return soon after its
	// ctx is done.
	Load func(ctx context.Context) (T, error)
	// Discard disposes of an item that will not be handed out. It is called exactly once for each, by up to
	// LoadConcurrency goroutines at once, and must return soon after its ctx is done. Default: no-op.
	Discard func(ctx context.Context, item T)

	// MaxItemAge is the age, counted from the start of its load, at which an item is discarded. Default 2 minutes.
	MaxItemAge time.Duration
	// LoadConcurrency is the maximum number of concurrent loads. It limits the rate of Gets to LoadConcurrency / the
	// duration of one load. Default 16.
	LoadConcurrency int
	// MinDepth is the number of items that are ready in an idle queue, for a burst. Default 4.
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
	o.MaxDepth = max(cmp.Or(o.MaxDepth, 256), o.MinDepth)
	if o.Discard == nil {
		o.Discard = func(context.Context, T) {}
	}
	return o
}

// LoadingQueue is a FIFO queue that fills itself by calling Load. All methods are safe for concurrent use.
type LoadingQueue[T any] struct {
	opts Options[T]
	// kick wakes Run after a change that may need more loads.
	kick       chan struct{}
	background sync.WaitGroup
	discarding chan struct{}
	waitTime   prometheus.Histogram

	mu sync.Mutex
	// ready has the items in the order in which they were loaded; it is empty while a Get waits.
	ready   []item[T]
	waiters []waiter[T]
	loading map[*load]struct{}
	drain   drain
	latency latency
	// failures counts failed loads since the last success; no load starts before retryAt.
	failures int
	retryAt  time.Time
	closed   bool
	stats    Stats
}

type item[T any] struct {
	value   T
	created time.Time
}

// waiter is one blocked Get. Its channel has room for one item, so that sending never blocks. It is closed with the
// queue.
type waiter[T any] chan T

// New returns a queue; Run fills it.
func New[T any](opts Options[T]) *LoadingQueue[T] {
	opts = opts.withDefaults()
	q := &LoadingQueue[T]{
		opts:       opts,
		kick:       make(chan struct{}, 1),
		discarding: make(chan struct{}, opts.LoadConcurrency),
		loading:    map[*load]struct{}{},
	}
	q.waitTime = registerMetrics(opts.Registerer, q.Stats)
	return q
}

// Get returns the oldest item, which then belongs to the caller. If there is none it waits; Gets are served in order.
// If ctx is done, the error wraps ctx.Err() and, if the last load failed, that load's error. After Run has returned,
// Get fails with ErrClosed.
func (q *LoadingQueue[T]) Get(ctx context.Context) (T, error) {
	start := time.Now()
	v, w, err := q.take(ctx, start)
	if w != nil {
		v, err = q.wait(ctx, w)
	}
	if err == nil {
		q.waitTime.Observe(time.Since(start).Seconds())
	}
	return v, err
}

// take returns an item, or a waiter to wait for one.
func (q *LoadingQueue[T]) take(ctx context.Context, now time.Time) (v T, w waiter[T], err error) {
	if err := ctx.Err(); err != nil {
		return v, nil, fmt.Errorf("pool: %w", err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return v, nil, ErrClosed
	}
	defer q.wake()
	q.drain.add(now, q.latency.mean())
	q.discardExpired(now)
	if len(q.ready) == 0 {
		w = make(waiter[T], 1)
		q.waiters = append(q.waiters, w)
		return v, w, nil
	}
	v = q.ready[0].value
	q.ready = slices.Delete(q.ready, 0, 1)
	q.stats.Acquired++
	return v, nil, nil
}

func (q *LoadingQueue[T]) wait(ctx context.Context, w waiter[T]) (v T, err error) {
	var ok bool
	select {
	case v, ok = <-w:
	case <-ctx.Done():
		if err := q.withdraw(w, ctx.Err()); err != nil {
			return v, err
		}
		v, ok = <-w // It was served or closed at the same moment: the item belongs to the caller.
	}
	if !ok {
		return v, ErrClosed
	}
	return v, nil
}

// withdraw removes a canceled waiter and returns its error, or nil if it is no longer waiting.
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

func (q *LoadingQueue[T]) wake() {
	select {
	case q.kick <- struct{}{}:
	default:
	}
}
