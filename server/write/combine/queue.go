package combine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/server/format/frame"
)

// request is one upload in progress: a call of Copy or Write.
type request struct {
	// ctx is the caller's context.
	ctx      context.Context
	sections []frame.Section
	// encoded is the frame of a call of Write. Such a request has no sections, and is not combined with others.
	encoded *frame.Frame
	// sectionCount is the number of the frame's index entries that belong to this request.
	sectionCount int
	// size is how many bytes the sections add to a frame, including their index entries.
	size int64
	// lingerEnd is when the request stops waiting for others to share its frame.
	lingerEnd time.Time

	// done is closed once result and err are set.
	done   chan struct{}
	result Result
	err    error
	// lastAttemptErr tells a caller that gives up between two attempts why the upload has taken so long.
	lastAttemptErr atomic.Pointer[error]
}

// complete wakes the caller. It must be called at most once.
func (r *request) complete(result Result, err error) {
	r.result = result
	r.err = err
	close(r.done)
}

// queue has the uploads that no writer has taken yet, in FIFO order. It divides them into batches, each of which becomes
// one frame. It is safe for concurrent use.
type queue struct {
	// batchBytes is the total size of the requests that fill a frame.
	batchBytes  int64
	maxRequests int
	// turn is a lock that can be awaited with a context. The writer that holds it collects the next batch, and the other
	// idle writers wait in line.
	turn chan struct{}
	// changed wakes the writer that holds turn, if a batch may be ready sooner than that writer expects.
	changed chan struct{}

	mu           sync.Mutex
	waiting      []*request
	waitingBytes int64
	isClosed     bool
}

func newQueue(batchBytes int64, maxRequests int) *queue {
	return &queue{
		batchBytes:  batchBytes,
		maxRequests: maxRequests,
		turn:        make(chan struct{}, 1),
		changed:     make(chan struct{}, 1),
	}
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
	isDueFirst := len(q.waiting) == 0 || r.lingerEnd.Before(q.firstLingerEnd())
	q.waiting = append(q.waiting, r)
	q.waitingBytes += r.size
	if isDueFirst || q.waitingBytes >= q.batchBytes {
		select {
		case q.changed <- struct{}{}:
		default: // A wakeup is already pending.
		}
	}
	return nil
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

// firstLingerEnd returns the earliest end of a request's linger. The queue must not be empty. The caller holds mu.
func (q *queue) firstLingerEnd() time.Time {
	first := slices.MinFunc(q.waiting, func(a, b *request) int { return a.lingerEnd.Compare(b.lingerEnd) })
	return first.lingerEnd
}

// nextBatch waits until a request's linger has ended or the requests fill a frame. It returns at least one request, or
// the error of ctx.
func (q *queue) nextBatch(ctx context.Context) ([]*request, error) {
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for {
		batch, readyAt := q.takeBatch(time.Now())
		if batch != nil {
			return batch, nil
		}
		var lingerEnded <-chan time.Time // It stays nil, and blocks forever, if the queue is empty.
		if !readyAt.IsZero() {
			lingerEnded = time.After(time.Until(readyAt))
		}
		select {
		case <-q.changed:
		case <-lingerEnded:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// takeBatch removes and returns the next batch if it is ready. Otherwise it returns when the batch will be ready, or the
// zero time if the queue is empty.
func (q *queue) takeBatch(now time.Time) (batch []*request, readyAt time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		return nil, time.Time{}
	}
	readyAt = q.firstLingerEnd()
	if now.Before(readyAt) && q.waitingBytes < q.batchBytes {
		return nil, readyAt
	}
	// The first request is always taken, even if it is larger than a frame should be.
	count := 1
	bytes := q.waiting[0].size
	for count < len(q.waiting) && bytes+q.waiting[count].size <= q.batchBytes {
		bytes += q.waiting[count].size
		count++
	}
	batch = slices.Clone(q.waiting[:count])
	q.waiting = slices.Delete(q.waiting, 0, count)
	q.waitingBytes -= bytes
	return batch, readyAt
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
