package combine

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/server/format/frame"
)

// fullFrameBytes is the size of the waiting uploads at which they are written without waiting for the interval. Above it, the
// bytes of a write cost more than its request. It is a little less than one read of the agent (BackupConfig.READ_BYTES), so
// the uploads of a backlog do not wait.
const fullFrameBytes = 1_000_000

// request is one upload in progress: a call of Copy.
type request struct {
	// ctx is the caller's context.
	ctx      context.Context
	sections []frame.Section
	// size is how many bytes the sections add to a frame, including their index entries.
	size int64
	// staleAt is when the request has used three quarters of its time. While the write limit is in effect, a stale request is
	// not written. Otherwise a long queue would spend the link on requests whose callers give up during the write.
	staleAt time.Time

	// done is closed once result and err are set.
	done   chan struct{}
	result Result
	err    error
	// lastAttemptErr tells a caller that gives up between two attempts why the upload has taken so long.
	lastAttemptErr atomic.Pointer[error]
}

// sizeOf returns the total size of a group's requests.
func sizeOf(group []*request) int64 {
	var bytes int64
	for _, r := range group {
		bytes += r.size
	}
	return bytes
}

// complete wakes the caller. It must be called at most once.
func (r *request) complete(result Result, err error) {
	r.result = result
	r.err = err
	close(r.done)
}

// queue has the uploads that no writer has taken yet, in FIFO order. It divides them into groups, each of which becomes
// one frame. It is safe for concurrent use.
type queue struct {
	interval    time.Duration
	maxRequests int
	// turn is a lock that can be awaited with a context. The writer that holds it collects the next group, and the other
	// idle writers wait in line.
	turn chan struct{}
	// changed wakes the writer that holds turn, if a group may be due sooner than that writer expects.
	changed chan struct{}

	mu           sync.Mutex
	waiting      []*request
	waitingBytes int64
	// lastWrite is when a writer took the previous group.
	lastWrite time.Time
	isClosed  bool
	limit     writeLimit
	// lastTimeout is the error that has last lowered the write limit.
	lastTimeout error
}

func newQueue(interval time.Duration, limit writeLimit, maxRequests int) *queue {
	return &queue{
		interval:    interval,
		limit:       limit,
		maxRequests: maxRequests,
		turn:        make(chan struct{}, 1),
		changed:     make(chan struct{}, 1),
	}
}

// submit queues r and waits for its result.
func (q *queue) submit(ctx context.Context, r *request) (Result, error) {
	r.ctx = ctx
	r.done = make(chan struct{})
	if err := q.put(r); err != nil {
		return Result{}, fmt.Errorf("upload: %w", err)
	}
	select {
	case <-r.done:
	case <-ctx.Done():
		q.remove(r)
		attemptErr := r.lastAttemptErr.Load()
		if attemptErr != nil {
			return Result{}, fmt.Errorf("upload: %w; last attempt: %w", ctx.Err(), *attemptErr)
		}
		return Result{}, fmt.Errorf("upload: %w", ctx.Err())
	}
	if r.err != nil {
		return Result{}, fmt.Errorf("upload: %w", r.err)
	}
	return r.result, nil
}

// put adds a request without blocking. It fails with ErrClosed or ErrFull.
func (q *queue) put(r *request) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.isClosed:
		return ErrClosed
	case len(q.waiting) >= q.maxRequests:
		return ErrFull
	}
	q.waiting = append(q.waiting, r)
	q.waitingBytes += r.size
	if len(q.waiting) == 1 || q.waitingBytes >= fullFrameBytes {
		q.wake()
	}
	return nil
}

func (q *queue) wake() {
	select {
	case q.changed <- struct{}{}:
	default: // A wakeup is already pending.
	}
}

// recordSuccess records that an append has stored a frame.
func (q *queue) recordSuccess(bytes int64, took time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.limit.recordSuccess(bytes, took, time.Now())
}

// recordTimeout records that an append has timed out. It reports whether the write limit was lifted until now.
func (q *queue) recordTimeout(err error) (wasLifted bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	wasLifted = q.limit.isLifted()
	q.limit.recordTimeout(time.Now())
	q.lastTimeout = err
	return wasLifted
}

// isLimited reports whether the write limit is in effect.
func (q *queue) isLimited() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.limit.isLifted()
}

// putBack returns the requests of a group to the head of the queue. The caller must still call release.
//
// A request that is much larger than the lowest limit goes to the end instead. It may be too large for the link, and would then time out
// again and again while all others wait.
func (q *queue) putBack(group []*request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	position := 0
	if len(group) == 1 && group[0].size > 2*minLimitBytes {
		position = len(q.waiting)
	}
	q.waiting = slices.Insert(q.waiting, position, group...)
	q.waitingBytes += sizeOf(group)
}

// release records that a group is no longer in flight.
func (q *queue) release(group []*request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.limit.inFlightBytes -= sizeOf(group)
	if len(q.waiting) > 0 {
		q.wake()
	}
}

// remove withdraws a request whose caller has canceled. It does nothing if a writer has taken the request.
func (q *queue) remove(r *request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.waiting, r)
	if i < 0 {
		return
	}
	q.waiting = slices.Delete(q.waiting, i, i+1)
	q.waitingBytes -= r.size
}

// writeDelay is the rule that decides when uploads are written (ADR 9). It returns how much longer the waiting uploads are
// held, given the time since the previous write began. After a quiet period they are not held at all, and a steady
// stream causes one write per interval, unless it fills frames faster.
func writeDelay(interval, sinceLastWrite time.Duration, waitingBytes int64) time.Duration {
	if sinceLastWrite >= interval || waitingBytes >= fullFrameBytes {
		return 0
	}
	return interval - sinceLastWrite
}

// nextGroup waits until a group is due. It returns at least one request, or the error of ctx. The caller must release the group.
func (q *queue) nextGroup(ctx context.Context) ([]*request, error) {
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for {
		group, delay := q.takeGroup(time.Now())
		if group != nil {
			return group, nil
		}
		var due <-chan time.Time // It stays nil, and blocks forever, if the queue is empty or the write limit is reached.
		if delay > 0 {
			due = time.After(delay)
		}
		select {
		case <-q.changed:
		case <-due:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// takeGroup removes and returns the next group if it is due. Otherwise it returns the time until then, or
// zero if the queue is empty or the write limit is reached.
func (q *queue) takeGroup(now time.Time) (group []*request, delay time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.limit.liftIfCalm(now)
	if !q.limit.isLifted() {
		q.failStale(now)
	}
	if len(q.waiting) == 0 {
		return nil, 0
	}
	delay = writeDelay(q.interval, now.Sub(q.lastWrite), q.waitingBytes)
	if delay > 0 {
		return nil, delay
	}
	// The first request is always taken, even if it is larger than a frame should be.
	count := 1
	bytes := q.waiting[0].size
	for _, next := range q.waiting[1:] {
		if bytes+next.size > q.limit.groupBytes() {
			break
		}
		bytes += next.size
		count++
	}
	if !q.limit.admits(bytes) {
		return nil, 0
	}
	q.limit.inFlightBytes += bytes
	q.lastWrite = now
	group = slices.Clone(q.waiting[:count])
	q.waiting = slices.Delete(q.waiting, 0, count)
	q.waitingBytes -= bytes
	return group, 0
}

// failStale removes and fails the requests that are stale, or whose callers have given up. The caller holds mu.
func (q *queue) failStale(now time.Time) {
	q.waiting = slices.DeleteFunc(q.waiting, func(r *request) bool {
		if now.Before(r.staleAt) && r.ctx.Err() == nil {
			return false
		}
		q.waitingBytes -= r.size
		r.complete(Result{}, fmt.Errorf("%w; last attempt: %w", context.DeadlineExceeded, q.lastTimeout))
		return true
	})
}

// close rejects further requests, and returns the requests that were waiting.
func (q *queue) close() []*request {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.isClosed = true
	abandoned := q.waiting
	q.waiting = nil
	q.waitingBytes = 0
	return abandoned
}

func (q *queue) length() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}
