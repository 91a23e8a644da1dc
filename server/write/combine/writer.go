package combine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/server/format/frame"
)

// writer writes one frame at a time.
type writer struct {
	*Combiner
	// object is the object for the next frame, nil if that needs a new one. Only run uses it.
	object *openObject

	mu    sync.Mutex
	state State
	since time.Time
}

// openObject tracks an object's usage for rotation.
type openObject struct {
	Object
	acquired time.Time
	appends  int
	length   int64
}

func (w *writer) run(ctx context.Context) {
	defer w.closeObject()
	for {
		w.setState(Idle)
		batch, err := w.next(ctx)
		if err != nil {
			return
		}
		w.setState(Encoding)
		w.write(ctx, batch)
	}
}

// next returns the uploads of the next frame. While it waits, it closes an object that becomes too old.
func (w *writer) next(ctx context.Context) ([]*request, error) {
	if w.object != nil {
		ageCtx, cancel := context.WithDeadline(ctx, w.object.acquired.Add(w.opts.Rotation.Age))
		batch, err := w.queue.next(ageCtx)
		cancel()
		if err == nil {
			return batch, nil
		}
		w.closeObject()
	}
	return w.queue.next(ctx)
}

// encode returns the frame of a batch.
func (w *writer) encode(batch []*request) (*frame.Frame, error) {
	if f := batch[0].encoded; f != nil {
		return f, nil
	}
	var sections []frame.Section
	for _, r := range batch {
		sections = append(sections, r.sections...)
		r.sections = nil // The frame has its own copy of the bytes.
	}
	return frame.Encode(w.opts.Identity, sections)
}

// write stores batch as one frame and completes its requests.
func (w *writer) write(ctx context.Context, batch []*request) {
	f, err := w.encode(batch)
	if err != nil {
		w.fail(batch, err)
		return
	}
	ctx, span := traceFrame(ctx, batch)
	defer span.End()
	callersCtx, cancel := batchContext(ctx, batch, w.opts.FrameTimeout)
	defer cancel()
	extent, err := w.store(ctx, callersCtx, f, batch)
	if err != nil {
		if ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", ErrClosed, err)
		}
		span.failed(err)
		w.fail(batch, err)
		return
	}
	span.stored(w.opts.Identity.ClusterID, extent)
	w.frames.Add(1)
	w.bytes.Add(uint64(f.Size()))
	w.uploads.Add(uint64(len(batch)))
	entries := f.Index.Entries
	for _, r := range batch {
		locations := make([]Location, r.entries)
		for i, e := range entries[:r.entries] {
			locations[i] = Location{Position: e.Position, Length: e.Length}
		}
		entries = entries[r.entries:]
		r.complete(Result{Extent: extent, Entries: locations}, nil)
	}
}

func (w *writer) fail(batch []*request, err error) {
	w.failedFrames.Add(1)
	for _, r := range batch {
		r.complete(Result{}, err)
	}
}

// batchContext returns a context that is canceled when every caller of batch has canceled, or after limit.
func batchContext(parent context.Context, batch []*request, limit time.Duration) (context.Context, context.CancelFunc) {
	latest := time.Now().Add(limit)
	var deadline time.Time
	for _, r := range batch {
		d, ok := r.ctx.Deadline()
		if !ok || d.After(latest) {
			d = latest
		}
		if d.After(deadline) {
			deadline = d
		}
	}
	ctx, cancel := context.WithDeadline(parent, deadline)
	var canceled atomic.Int64
	stops := make([]func() bool, len(batch))
	for i, r := range batch {
		stops[i] = context.AfterFunc(r.ctx, func() {
			if canceled.Add(1) == int64(len(batch)) {
				cancel()
			}
		})
	}
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		cancel()
	}
}

// store appends f, retrying on a new object until it succeeds, all callers have canceled, or the error is permanent.
func (w *writer) store(ctx, callersCtx context.Context, f *frame.Frame, batch []*request) (frame.Extent, error) {
	for attempt := 1; ; attempt++ {
		extent, err := w.attempt(ctx, callersCtx, f)
		if err == nil || callersCtx.Err() != nil || !isRetryable(err, f) {
			return extent, err
		}
		for _, r := range batch {
			r.lastErr.Store(&err)
		}
		w.retries.Add(1)
		w.setState(BackingOff)
		select {
		case <-time.After(backoff(attempt, err, rand.Float64())):
		case <-callersCtx.Done():
			return frame.Extent{}, fmt.Errorf("%w; last attempt: %w", callersCtx.Err(), err)
		}
	}
}

// attempt appends f to the current object or a new one. Callers cannot cancel an append in progress, because that would
// make the object unusable.
func (w *writer) attempt(ctx, callersCtx context.Context, f *frame.Frame) (frame.Extent, error) {
	if err := w.ensureObject(callersCtx); err != nil {
		return frame.Extent{}, err
	}
	w.setState(Appending)
	now := time.Now()
	deadline, _ := callersCtx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout(deadline.Sub(now), w.opts.AttemptTimeout))
	defer cancel()
	o := w.object
	err := o.Writer.Append(ctx, f.Bytes, f.CRC32C)
	w.metrics.append(time.Since(now), err)
	if err != nil {
		// The bytes may have been appended, so the position of the next frame would be unknown.
		w.closeObject()
		return frame.Extent{}, fmt.Errorf("append %d bytes to object %s: %w", f.Size(), o.ID.ULID, err)
	}
	extent := f.Extent(o.ID, o.length)
	o.appends++
	o.length += f.Size()
	if w.opts.Rotation.isDue(o, time.Now()) {
		w.closeObject()
	}
	return extent, nil
}

func (w *writer) ensureObject(ctx context.Context) error {
	if w.object != nil && w.opts.Rotation.isDue(w.object, time.Now()) {
		w.closeObject()
	}
	if w.object != nil {
		return nil
	}
	w.setState(Opening)
	// Time out before the callers do, so that they receive the cause.
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout(time.Until(deadline), w.opts.AttemptTimeout))
	defer cancel()
	o, err := w.opts.Objects.Get(ctx)
	if err != nil {
		return fmt.Errorf("get an open object: %w", err)
	}
	w.object = &openObject{Object: o, acquired: time.Now()}
	return nil
}

func (w *writer) closeObject() {
	if w.object != nil {
		w.closeAsync(w.object.Object)
		w.object = nil
	}
}

func (r Rotation) isDue(o *openObject, now time.Time) bool {
	return o.appends >= r.Appends || o.length >= r.Bytes || now.Sub(o.acquired) >= r.Age
}

func (w *writer) setState(s State) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state, w.since = s, time.Now()
}

func (w *writer) heartbeat() Heartbeat {
	w.mu.Lock()
	defer w.mu.Unlock()
	return Heartbeat{State: w.state, Since: w.since}
}
