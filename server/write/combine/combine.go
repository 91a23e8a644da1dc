// Package combine is the write path. It batches concurrent uploads into one frame, stores the frame with one append,
// and returns the location of each upload's sections.
//
// Uploads wait in one queue until the linger expires or a frame is full. A writer then encodes the frame, appends it to
// an open object and completes the uploads. The queue is shared so that idle writers do not split a batch: every frame
// costs one request per bucket.
package combine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
)

var (
	// ErrClosed is returned for uploads after Run has ended, or interrupted by its end.
	ErrClosed = errors.New("combiner closed")
	// ErrFull is returned if MaxQueued uploads are waiting. The upload is not stored.
	ErrFull = errors.New("too many uploads queued")
)

const (
	// maxClosing is the maximum number of objects being closed. At the limit a writer waits, at most for closeTimeout.
	maxClosing = 256
	// closeTimeout limits the closing of an object, which happens in the background.
	closeTimeout = 5 * time.Second
)

// Combiner packs uploads into frames and writes them. All methods are safe for concurrent use.
type Combiner struct {
	opts       Options
	emptyFrame int64
	queue      *queue
	writers    []*writer
	closing    chan struct{}
	// unclosed counts the objects that writers have taken from the pool, until each is closed.
	unclosed sync.WaitGroup
	metrics  *metrics

	// The counters of Stats.
	frames, bytes, uploads, failedFrames, retries atomic.Uint64
}

// Location is the position of a section in its frame, in bytes.
type Location struct {
	Position, Length uint32
}

// Result is the location of a stored upload.
type Result struct {
	// Extent is the frame with the upload, and possibly others.
	Extent frame.Extent
	// Entries has one location for each section of the upload, in order.
	Entries []Location
}

// New returns a Combiner. Run starts it.
func New(opts Options) (*Combiner, error) {
	opts = opts.withDefaults()
	if opts.Caps.Appends < 1 || opts.Caps.MaxAppend < 1 {
		return nil, fmt.Errorf("combine: bucket does not support appends: %+v", opts.Caps)
	}
	if err := opts.Identity.Validate(); err != nil {
		return nil, fmt.Errorf("combine: %w", err)
	}
	empty, err := frame.Size(opts.Identity, nil)
	if err != nil {
		return nil, fmt.Errorf("combine: %w", err)
	}
	c := &Combiner{
		opts:       opts,
		emptyFrame: empty,
		queue:      newQueue(opts.MaxFrameBytes-empty, opts.MaxQueued),
		closing:    make(chan struct{}, maxClosing),
	}
	var idle *idleObjects
	for range opts.Writers {
		if idle == nil || !opts.ShareObjects {
			idle = &idleObjects{closeObject: c.closeAsync}
		}
		c.writers = append(c.writers, &writer{Combiner: c, idle: idle, since: time.Now()})
	}
	c.metrics = newMetrics(opts.Registerer)
	return c, nil
}

// Run writes uploads until ctx is done. Then it fails uploads that no writer has taken with ErrClosed, cancels the
// others, and returns when its goroutines are done. Call it once.
func (c *Combiner) Run(ctx context.Context) {
	var writers sync.WaitGroup
	for _, w := range c.writers {
		writers.Go(func() { w.run(ctx) })
	}
	writers.Wait()
	for _, r := range c.queue.drain() {
		r.complete(Result{}, ErrClosed)
	}
	c.unclosed.Wait()
}

// Copy stores sections in one frame, in order, and returns when the frame is durable. It fails at once if a section is
// invalid, if the sections are too large (backends.ErrTooLarge), or if too many uploads are waiting (ErrFull). After
// any other error, including ctx cancellation, it is unknown whether the sections are stored. Then upload them again:
// duplicates are allowed.
//
// waited is the time that the upload has already waited at the broker; it counts towards the linger.
//
// The sections' bytes must never change afterwards, not even after an error.
func (c *Combiner) Copy(ctx context.Context, sections []frame.Section, waited time.Duration) (Result, error) {
	size, err := c.check(sections)
	if err != nil {
		return Result{}, fmt.Errorf("upload: %w", err)
	}
	return c.submit(ctx, &request{
		sections: sections, entries: len(sections), size: size, due: time.Now().Add(c.opts.Linger - waited),
	})
}

// Write is like Copy for a frame that the caller has encoded with the Combiner's identity. It stores the frame as it
// is, without lingering or copying. The frame must never change afterwards.
func (c *Combiner) Write(ctx context.Context, f *frame.Frame) (Result, error) {
	if f.Size() > c.opts.Caps.MaxAppend {
		return Result{}, fmt.Errorf("upload: frame of %d bytes, at most %d: %w",
			f.Size(), c.opts.Caps.MaxAppend, backends.ErrTooLarge)
	}
	// The size exceeds that of a full frame's requests, so the queue yields the request alone.
	return c.submit(ctx, &request{
		encoded: f, entries: len(f.Index.Entries), size: c.opts.MaxFrameBytes, due: time.Now(),
	})
}

// submit queues r and waits for its result.
func (c *Combiner) submit(ctx context.Context, r *request) (Result, error) {
	r.ctx, r.done = ctx, make(chan struct{})
	if err := c.queue.put(r); err != nil {
		return Result{}, fmt.Errorf("upload: %w", err)
	}
	select {
	case <-r.done:
	case <-ctx.Done():
		c.queue.remove(r)
		if err := r.lastErr.Load(); err != nil {
			return Result{}, fmt.Errorf("upload: %w; last attempt: %w", ctx.Err(), *err)
		}
		return Result{}, fmt.Errorf("upload: %w", ctx.Err())
	}
	if r.err != nil {
		return Result{}, fmt.Errorf("upload: %w", r.err)
	}
	return r.result, nil
}

// check returns how many bytes the sections add to a frame. Sections that pass can be encoded, so one upload cannot
// make a shared frame fail.
func (c *Combiner) check(sections []frame.Section) (size int64, err error) {
	if err := frame.ValidateSections(sections); err != nil {
		return 0, err
	}
	var total int64
	for _, s := range sections {
		total += int64(s.Entry.Length)
	}
	if total > c.opts.MaxCopyBytes {
		return 0, fmt.Errorf("%d bytes, at most %d: %w", total, c.opts.MaxCopyBytes, backends.ErrTooLarge)
	}
	size, err = frame.Size(c.opts.Identity, sections)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", backends.ErrTooLarge, err)
	}
	if size > c.opts.Caps.MaxAppend {
		return 0, fmt.Errorf("frame of %d bytes, at most %d: %w", size, c.opts.Caps.MaxAppend, backends.ErrTooLarge)
	}
	return size - c.emptyFrame, nil
}

// closeAsync closes o in the background.
func (c *Combiner) closeAsync(o *openObject) {
	c.closing <- struct{}{}
	go func() {
		defer c.unclosed.Done()
		defer func() { <-c.closing }()
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		if err := o.Writer.Close(ctx); err != nil {
			// Harmless: the appended bytes are already durable.
			c.opts.Logger.Debug("cannot close object", "op", "close", "object", o.ID.Name(c.opts.Identity.ClusterID), "err", err)
		}
	}()
}
