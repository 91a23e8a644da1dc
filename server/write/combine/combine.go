// Package combine is the backup's queue of uploads. It combines concurrent uploads into one frame, has package appender store
// the frame, and returns the location of each upload's sections. Package frame defines frames and sections.
//
// An upload takes these steps:
//
//  1. It waits in a queue until one interval after the queue's previous write, or until the uploads fill a frame
//     (queue.go). The uploads that leave the queue together are a group, as in a database's group commit.
//     Each [Urgency] has its own queue and writers, so a waiting client never waits for the bytes of a backlog.
//  2. One of the queue's writers encodes the group as a frame, and passes it to its appender (writer.go).
//  3. After a timeout, the uploads return to the queue, which then lets fewer bytes be written at a time (limit.go).
package combine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
)

var (
	// ErrClosed is returned for uploads after Run has ended, or interrupted by its end.
	ErrClosed = errors.New("combiner closed")
	// ErrFull is returned if MaxQueued uploads are waiting. The upload is not stored.
	ErrFull = errors.New("too many uploads queued")
)

// Urgency states whether anybody waits for an upload.
type Urgency int

const (
	// Awaited uploads are written every [Options.Interval].
	Awaited Urgency = iota
	// Background uploads are written every [Options.BackgroundInterval].
	Background
)

// Combiner packs uploads into frames and writes them. All methods are safe for concurrent use.
type Combiner struct {
	opts Options
	// emptyFrameBytes is the size of a frame without sections.
	emptyFrameBytes int64
	// queues is indexed by Urgency.
	queues   []*queue
	writers  []*writer
	counters counters
}

// Location is the position of a section in its frame, in bytes.
type Location struct {
	Position, Length uint32
}

// Result is the location of a stored upload.
type Result struct {
	// Extent is the location of the frame that contains the upload. The frame may contain other uploads too.
	Extent frame.Extent
	// Entries has one location for each section of the upload, in order.
	Entries []Location
}

// New returns a Combiner. Run starts it.
func New(opts Options) (*Combiner, error) {
	opts = opts.withDefaults()
	if err := opts.Identity.Validate(); err != nil {
		return nil, fmt.Errorf("combine: %w", err)
	}
	emptyFrameBytes, err := frame.Size(opts.Identity, nil)
	if err != nil {
		return nil, fmt.Errorf("combine: %w", err)
	}
	c := &Combiner{opts: opts, emptyFrameBytes: emptyFrameBytes}
	intervals := []time.Duration{Awaited: opts.Interval}
	if opts.BackgroundInterval > 0 {
		intervals = append(intervals, opts.BackgroundInterval)
	}
	for _, interval := range intervals {
		if err := c.addQueue(interval); err != nil {
			return nil, fmt.Errorf("combine: %w", err)
		}
	}
	return c, nil
}

// addQueue adds the queue and the writers of the next Urgency.
func (c *Combiner) addQueue(interval time.Duration) error {
	limit := newWriteLimit(c.opts.Writers, c.opts.MaxFrameBytes-c.emptyFrameBytes, c.opts.Appender.SlowAppend)
	q := newQueue(interval, limit, c.opts.MaxQueued)
	c.queues = append(c.queues, q)
	for range c.opts.Writers {
		own, err := appender.New(c.opts.Appender)
		if err != nil {
			return err
		}
		c.writers = append(c.writers, &writer{Combiner: c, queue: q, appender: own, since: time.Now()})
	}
	return nil
}

// Run writes uploads until ctx is done. Then it cancels the appends in progress, fails all remaining uploads with
// ErrClosed, and returns when all objects are closed. Call it once.
func (c *Combiner) Run(ctx context.Context) {
	var writers sync.WaitGroup
	for _, w := range c.writers {
		writers.Go(func() { w.run(ctx) })
		writers.Go(func() { w.appender.Run(ctx) })
	}
	writers.Wait()
	for _, q := range c.queues {
		for _, r := range q.close() {
			r.complete(Result{}, ErrClosed)
		}
	}
}

// Copy stores sections in one frame, in order, and returns when the frame is durable. It fails at once if a section is
// invalid, if the sections are too large (backends.ErrTooLarge), or if too many uploads are waiting (ErrFull). After
// any other error, including ctx cancellation, it is unknown whether the sections are stored. Then upload them again:
// duplicates are allowed.
//
// The sections' bytes must never change afterwards, not even after an error.
//
// The name comes from KIP-1176, which calls an upload a copy.
func (c *Combiner) Copy(ctx context.Context, sections []frame.Section, urgency Urgency) (Result, error) {
	if int(urgency) >= len(c.queues) {
		return Result{}, errors.New("upload: the combiner has no BackgroundInterval")
	}
	size, err := c.checkSections(sections)
	if err != nil {
		return Result{}, fmt.Errorf("upload: %w", err)
	}
	return c.queues[urgency].submit(ctx, &request{sections: sections, size: size, staleAt: c.staleAt(ctx)})
}

// staleAt returns the value of request.staleAt for an upload that begins now.
func (c *Combiner) staleAt(ctx context.Context) time.Time {
	timeout := c.opts.FrameTimeout
	if deadline, hasDeadline := ctx.Deadline(); hasDeadline {
		timeout = min(timeout, time.Until(deadline))
	}
	return time.Now().Add(timeout * 3 / 4)
}

// checkSections validates the sections, and returns how many bytes they add to a frame. Valid sections can be encoded, so
// one upload cannot make a shared frame fail.
func (c *Combiner) checkSections(sections []frame.Section) (size int64, err error) {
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
	if size > c.opts.Appender.Caps.MaxAppend {
		return 0, fmt.Errorf("frame of %d bytes, at most %d: %w", size, c.opts.Appender.Caps.MaxAppend, backends.ErrTooLarge)
	}
	return size - c.emptyFrameBytes, nil
}
