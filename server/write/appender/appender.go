// Package appender stores frames in the objects of one bucket. It is the end of the write path of both the backup, which
// puts the queue of package combine on top, and the relay, which calls it directly. Package frame defines frames.
//
// A frame is stored with one append to an open object. That is an idle object with room (idle.go), or a new one from a pool
// of pre-warmed objects (objects.go). If the append fails, the object is closed, and the frame is appended to another object
// (retry.go).
package appender

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/format/frame"
)

// ErrClosed is returned for frames after Run has ended, or interrupted by its end.
var ErrClosed = errors.New("appender closed")

const (
	// maxClosing is the maximum number of objects that are being closed. At the limit, an append waits for a close to end.
	maxClosing = 256
	// closeTimeout limits the closing of an object, which happens in the background.
	closeTimeout = 5 * time.Second
)

// Appender appends frames to the most recently used idle object. Consecutive frames therefore go to one object, and more
// objects are open only while appends overlap. This suits readers, whose first read of an object can be slow.
// All methods are safe for concurrent use.
type Appender struct {
	opts Options
	idle idleObjects
	// closeSlots is a semaphore that limits the objects that are being closed.
	closeSlots chan struct{}
	// unclosed counts the objects that were taken from the pool, until each is closed.
	unclosed sync.WaitGroup

	// mu orders the start of a call of Append and the cancellation of running.
	mu      sync.Mutex
	running context.Context
	stop    context.CancelFunc
	calls   sync.WaitGroup
}

// Result describes the append that has stored a frame.
type Result struct {
	Extent frame.Extent
	// Took is the duration of that append, without the wait for an object and without failed attempts.
	Took time.Duration
}

// State is what a caller of Append waits for.
type State int

// The states of a caller.
const (
	Idle       State = iota // not in a call
	Opening                 // waiting for an open object
	Appending               // appending the frame
	BackingOff              // waiting for the next attempt
)

func (s State) String() string { return [...]string{"idle", "opening", "appending", "backing off"}[s] }

// Observer follows one call of Append. failure is the error of the previous attempt if the state is BackingOff, and otherwise nil.
type Observer func(state State, failure error)

// Unobserved is the Observer that does nothing.
func Unobserved(State, error) {}

// New returns an Appender. The caller must call Run.
func New(opts Options) (*Appender, error) {
	if opts.Caps.Appends < 1 || opts.Caps.MaxAppend < 1 {
		return nil, fmt.Errorf("bucket does not support appends: %+v", opts.Caps)
	}
	a := &Appender{opts: opts.withDefaults(), closeSlots: make(chan struct{}, maxClosing)}
	a.idle.closeObject = a.closeAsync
	a.running, a.stop = context.WithCancel(context.Background())
	return a, nil
}

// Run waits until ctx is done. Then it cancels the appends in progress, and returns when all objects are closed. Call it once.
func (a *Appender) Run(ctx context.Context) {
	<-ctx.Done()
	a.mu.Lock()
	a.stop()
	a.mu.Unlock()
	a.calls.Wait()
	a.idle.closeAll()
	a.unclosed.Wait()
}

// Append stores a frame without copying it, and returns when the frame is durable. The frame must never change afterwards.
// Append retries on another object until an append succeeds or times out (see [IsTimeout]), the error is permanent, or ctx is done. After
// an error, it is unknown whether the frame is stored.
//
// ctx must have a deadline. Its cancellation does not end an append in progress, because that would make the object unusable.
// If ctx is from [backends.WithoutRetries], an append may take until the deadline. Only an append that fails sooner is repeated.
func (a *Appender) Append(ctx context.Context, f *frame.Frame, observe Observer) (Result, error) {
	if f.Size() > a.opts.Caps.MaxAppend {
		return Result{}, fmt.Errorf("frame of %d bytes, at most %d: %w", f.Size(), a.opts.Caps.MaxAppend, backends.ErrTooLarge)
	}
	if !a.beginCall() {
		return Result{}, ErrClosed
	}
	defer a.calls.Done()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.running, cancel)()

	result, err := a.appendWithRetries(ctx, f, observe)
	if err != nil && a.running.Err() != nil {
		err = fmt.Errorf("%w: %w", ErrClosed, err)
	}
	return result, err
}

// beginCall adds a call to a.calls, unless the Appender has stopped.
func (a *Appender) beginCall() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.running.Err() != nil {
		return false
	}
	a.calls.Add(1)
	return true
}

func (a *Appender) appendWithRetries(ctx context.Context, f *frame.Frame, observe Observer) (Result, error) {
	for attempt := 1; ; attempt++ {
		result, err := a.attempt(ctx, f, observe)
		if err == nil || IsTimeout(err) || !isRetryable(err, f) {
			return result, err
		}
		observe(BackingOff, err)
		if sleep.For(ctx, retryDelay(attempt, err)) != nil {
			return Result{}, fmt.Errorf("%w; last attempt: %w", ctx.Err(), err)
		}
	}
}

// attempt appends f to an idle object or a new one.
func (a *Appender) attempt(ctx context.Context, f *frame.Frame, observe Observer) (Result, error) {
	object, err := a.takeObject(ctx, observe)
	if err != nil {
		return Result{}, err
	}
	observe(Appending, nil)
	appendCtx, cancel := a.appendContext(ctx)
	defer cancel()
	start := time.Now()
	err = object.Writer.Append(appendCtx, f.Bytes, f.CRC32C)
	took := time.Since(start)
	a.opts.Metrics.observeAppend(took, err)
	if err != nil {
		// The bytes may have been appended, so the position of the next frame would be unknown.
		a.closeAsync(object)
		if errors.Is(err, backends.ErrClosed) {
			a.discardPeers(object)
		}
		err = fmt.Errorf("append %d bytes to object %s: %w", f.Size(), object.ID.ULID, err)
		if a.opts.SlowAppend > 0 && took >= a.opts.SlowAppend && isRetryable(err, f) {
			err = timeoutError{err}
		}
		return Result{}, err
	}
	extent := f.Extent(object.ID, object.length)
	object.appends++
	object.length += f.Size()
	if a.opts.Rotation.isDue(object, time.Now()) {
		a.closeAsync(object)
	} else {
		a.idle.push(object)
	}
	return Result{Extent: extent, Took: took}, nil
}

// appendContext returns the context of one append for a caller's context. Only its deadline and the end of Run cancel it.
func (a *Appender) appendContext(caller context.Context) (context.Context, context.CancelFunc) {
	if backends.AllowsRetries(caller) {
		return context.WithTimeout(a.running, a.attemptTimeout(caller))
	}
	deadline, _ := caller.Deadline()
	return context.WithDeadline(backends.WithoutRetries(a.running), deadline)
}

// attemptTimeout returns the timeout of one request to the pool or the bucket.
func (a *Appender) attemptTimeout(caller context.Context) time.Duration {
	deadline, _ := caller.Deadline()
	return attemptTimeout(time.Until(deadline), a.opts.AttemptTimeout)
}

// takeObject returns the most recently used idle object, or else a new one. The caller must close the object or push it
// back.
func (a *Appender) takeObject(ctx context.Context, observe Observer) (*openObject, error) {
	for idle := a.idle.pop(); idle != nil; idle = a.idle.pop() {
		if !a.opts.Rotation.isDue(idle, time.Now()) {
			return idle, nil
		}
		a.closeAsync(idle) // The object is due for rotation.
	}
	observe(Opening, nil)
	// Time out before the caller does, so that it receives the cause.
	ctx, cancel := context.WithTimeout(ctx, a.attemptTimeout(ctx))
	defer cancel()
	object, err := a.opts.Objects.Get(ctx)
	if err != nil {
		return nil, fmt.Errorf("get an open object: %w", err)
	}
	a.unclosed.Add(1)
	return &openObject{Object: object, expiresAt: time.Now().Add(a.opts.Rotation.Age)}, nil
}

// discardPeers discards the objects that have waited in the same place as one that the store has closed. A store ends idle
// writers together, and each of them would otherwise cost the callers an attempt and a longer backoff.
func (a *Appender) discardPeers(closed *openObject) {
	if closed.appends == 0 {
		a.opts.Objects.DiscardReady()
	} else {
		a.idle.closeAll()
	}
}

// closeAsync closes an object in the background. It blocks while maxClosing objects are being closed.
func (a *Appender) closeAsync(object *openObject) {
	a.closeSlots <- struct{}{}
	go func() {
		defer a.unclosed.Done()
		defer func() { <-a.closeSlots }()
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		if err := object.Writer.Close(ctx); err != nil {
			// The failure is harmless, because the appended bytes are already durable.
			a.opts.Logger.Debug("cannot close object", "op", "close", "object", object.ID.ULID, "err", err)
		}
	}()
}
