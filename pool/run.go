package pool

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

// load is one call of Load.
type load struct {
	started time.Time
	// failures is the queue's count when the load started, so that loads that fail together count once.
	failures int
}

// Run keeps the queue filled until ctx is done. Then every Get fails with ErrClosed, and Run discards all items, including
// those that are still loading, and returns when its goroutines are done. Call it once.
func (q *LoadingQueue[T]) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		timer.Reset(time.Until(q.step(ctx, time.Now())))
		select {
		case <-ctx.Done():
		case <-q.kick:
		case <-timer.C:
		}
	}
	q.close()
	q.background.Wait()
}

// step discards expired items, starts the necessary loads, and returns when the next step is due.
func (q *LoadingQueue[T]) step(ctx context.Context, now time.Time) (next time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.discardExpired(now)
	next = now.Add(q.opts.MaxItemAge)
	expected := 0
	// count counts an item as available for future Gets until end, and schedules the next step then.
	count := func(end time.Time) {
		if now.Before(end) {
			expected++
			next = earlier(next, end)
		}
	}
	for _, i := range q.ready {
		next = earlier(next, i.created.Add(q.opts.MaxItemAge))
		// Replace an item before it expires. Otherwise items loaded together would expire together and empty the queue.
		count(i.created.Add(q.opts.MaxItemAge - q.latency.ahead(q.opts.MaxItemAge)))
	}
	for l := range q.loading {
		// A load that takes much longer than usual may hang, so start another one.
		count(l.started.Add(q.latency.hungAfter()))
	}
	for want := q.target(now) + len(q.waiters); expected < want && len(q.loading) < q.opts.LoadConcurrency; expected++ {
		if now.Before(q.retryAt) {
			return earlier(next, q.retryAt)
		}
		if q.failures > 0 {
			q.retryAt = now.Add(backoff(q.failures, rand.Float64()))
		}
		l := &load{started: now, failures: q.failures}
		q.loading[l] = struct{}{}
		q.background.Go(func() { q.load(ctx, l) })
		next = earlier(next, now.Add(q.latency.hungAfter()))
	}
	return next
}

func (q *LoadingQueue[T]) load(ctx context.Context, l *load) {
	loadCtx, cancel := context.WithTimeout(ctx, min(callTimeout, q.opts.MaxItemAge))
	defer cancel()
	v, err := q.opts.Load(loadCtx)

	q.mu.Lock()
	defer q.mu.Unlock()
	defer q.wake()
	delete(q.loading, l)
	now := time.Now()
	if err != nil {
		if ctx.Err() == nil { // Otherwise it failed because the queue is closing.
			q.failed(l, err, now)
		}
		return
	}
	q.stats.Loaded++
	q.latency.add(now.Sub(l.started))
	q.failures, q.retryAt = 0, time.Time{}
	switch i := (item[T]{v, l.started}); {
	case q.closed:
		q.discard(v, &q.stats.DiscardedClosed)
	case q.isExpired(i, now):
		q.discard(v, &q.stats.DiscardedExpired)
	case len(q.waiters) > 0:
		q.waiters[0] <- v
		q.waiters = q.waiters[1:]
		q.stats.Acquired++
	default:
		q.ready = append(q.ready, i)
	}
}

func (q *LoadingQueue[T]) failed(l *load, err error, now time.Time) {
	q.stats.LoadErrors++
	q.stats.LastError = err
	if l.failures < q.failures {
		return
	}
	q.failures++
	q.retryAt = now.Add(backoff(q.failures, rand.Float64()))
}

func (q *LoadingQueue[T]) isExpired(i item[T], now time.Time) bool {
	return now.Sub(i.created) >= q.opts.MaxItemAge
}

// discardExpired removes old items from ready. They can be anywhere in it, since loads end in any order.
func (q *LoadingQueue[T]) discardExpired(now time.Time) {
	q.ready = slices.DeleteFunc(q.ready, func(i item[T]) bool {
		expired := q.isExpired(i, now)
		if expired {
			q.discard(i.value, &q.stats.DiscardedExpired)
		}
		return expired
	})
}

// discard disposes of v in the background, even while the queue is closing.
func (q *LoadingQueue[T]) discard(v T, counter *uint64) {
	*counter++
	q.background.Go(func() {
		q.discarding <- struct{}{}
		defer func() { <-q.discarding }()
		ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
		defer cancel()
		q.opts.Discard(ctx, v)
	})
}

func (q *LoadingQueue[T]) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	for _, w := range q.waiters {
		close(w)
	}
	for _, i := range q.ready {
		q.discard(i.value, &q.stats.DiscardedClosed)
	}
	q.waiters, q.ready = nil, nil
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
