package combine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/server/format/frame"
)

// request is one upload in progress.
type request struct {
	ctx      context.Context
	sections []frame.Section
	// encoded, if set, replaces sections. It is not combined with other requests.
	encoded *frame.Frame
	entries int // number of sections
	// size is how many bytes the sections add to a frame, including their index entries.
	size int64
	due  time.Time // when its linger ends
	// done is closed once result and err are set.
	done   chan struct{}
	result Result
	err    error
	// lastErr is the error of the last attempt, for callers that cancel before the next one.
	lastErr atomic.Pointer[error]
}

func (r *request) complete(result Result, err error) {
	r.result, r.err = result, err
	close(r.done)
}

// queue has the uploads that no writer has taken yet, in FIFO order.
type queue struct {
	frameBytes int64 // bytes of a full frame
	max        int
	// consumer is a lock held by the one writer that is waiting for uploads.
	consumer chan struct{}
	// changed wakes that writer when a new upload is due first, or when there are enough for a full frame.
	changed chan struct{}

	mu      sync.Mutex
	waiting []*request
	bytes   int64 // total size of the waiting uploads
	closed  bool
}

func newQueue(frameBytes int64, limit int) *queue {
	return &queue{frameBytes: frameBytes, max: limit, consumer: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
}

func (q *queue) put(r *request) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return ErrClosed
	case len(q.waiting) >= q.max:
		return ErrFull
	}
	first := len(q.waiting) == 0 || r.due.Before(q.due())
	q.waiting = append(q.waiting, r)
	q.bytes += r.size
	if first || q.bytes >= q.frameBytes {
		select {
		case q.changed <- struct{}{}:
		default:
		}
	}
	return nil
}

// remove removes r, whose caller has canceled, unless a writer has taken it.
func (q *queue) remove(r *request) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.waiting, r); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
		q.bytes -= r.size
	}
}

// due returns when the linger of the first upload ends. The queue must not be empty.
func (q *queue) due() time.Time {
	return slices.MinFunc(q.waiting, func(a, b *request) int { return a.due.Compare(b.due) }).due
}

// next returns the uploads of the next frame, at least one. It waits for the first upload until ctx is done, then for
// others until a linger ends or the frame is full.
func (q *queue) next(ctx context.Context) ([]*request, error) {
	select {
	case q.consumer <- struct{}{}:
		defer func() { <-q.consumer }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for {
		batch, due := q.take(time.Now())
		if batch != nil {
			return batch, nil
		}
		var lingered <-chan time.Time
		if !due.IsZero() {
			lingered = time.After(time.Until(due))
		}
		select {
		case <-q.changed:
		case <-lingered:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// take returns the uploads of the next frame, or when the next linger ends; the zero time if the queue is empty.
func (q *queue) take(now time.Time) (batch []*request, due time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		return nil, time.Time{}
	}
	due = q.due()
	if now.Before(due) && q.bytes < q.frameBytes {
		return nil, due
	}
	n, bytes := 1, q.waiting[0].size
	for n < len(q.waiting) && bytes+q.waiting[n].size <= q.frameBytes {
		bytes += q.waiting[n].size
		n++
	}
	batch = slices.Clone(q.waiting[:n])
	q.waiting = slices.Delete(q.waiting, 0, n)
	q.bytes -= bytes
	return batch, due
}

// drain empties and closes the queue.
func (q *queue) drain() []*request {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	left := q.waiting
	q.waiting, q.bytes = nil, 0
	return left
}

func (q *queue) queued() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}
