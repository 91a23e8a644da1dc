// Package expiry deletes the relay's objects, which expire by age alone.
//
// A relayed object is in only one bucket, and the leader still has its records. So each bucket has its own loop, which needs neither
// a quorum nor the retention pins.
package expiry

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/deleter"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

const (
	// Retention is the minimum lifetime of the relay's objects. Followers read them within seconds.
	Retention = time.Minute
	// Interval is the time between two passes.
	Interval = time.Minute
	// passTimeout bounds a pass in one bucket. The next pass continues the work.
	passTimeout = 10 * time.Minute
	// listTimeout bounds the listing of the windows in one bucket.
	listTimeout = 5 * time.Minute
	// concurrency limits the windows that are deleted concurrently in one bucket.
	concurrency = 4
)

// Options configures an Expirer. All fields are required.
type Options struct {
	ClusterID string
	// Brokers returns the brokers whose objects the next pass deletes. It must not block.
	Brokers func() []int32
	// Deleters has one element for each zonal bucket.
	Deleters []*deleter.Deleter
	// Clock is the clock with which the running daemon names its objects.
	Clock incarnation.Clock
	// MaxOpenTime is how long an object accepts writes after it is opened.
	MaxOpenTime time.Duration
}

// Expirer deletes the relay's expired windows. It is safe for concurrent use.
type Expirer struct {
	opts    Options
	buckets []*bucket
}

type bucket struct {
	*deleter.Deleter
	// lastPass is never nil.
	lastPass atomic.Pointer[pass]
}

// pass is the result of one pass in one bucket.
type pass struct {
	// remaining lists the windows that have not expired.
	remaining []frame.Window
	err       error
}

// New returns an Expirer. Call Run to start it.
func New(opts Options) *Expirer {
	e := &Expirer{opts: opts}
	for _, d := range opts.Deleters {
		b := &bucket{Deleter: d}
		b.lastPass.Store(&pass{})
		e.buckets = append(e.buckets, b)
	}
	return e
}

// Remaining returns the sorted windows that the last passes have left in any bucket.
func (e *Expirer) Remaining() (windows []frame.Window) {
	for _, b := range e.buckets {
		windows = append(windows, b.lastPass.Load().remaining...)
	}
	slices.SortFunc(windows, frame.Window.Compare)
	return slices.Compact(windows)
}

// Errs returns the error of the last pass, or nil, for each element of Options.Deleters.
func (e *Expirer) Errs() (errs []error) {
	for _, b := range e.buckets {
		errs = append(errs, b.lastPass.Load().err)
	}
	return errs
}

// Run starts a pass in each bucket every Interval, until ctx is canceled.
func (e *Expirer) Run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	for _, b := range e.buckets {
		loops.Go(func() {
			tick := time.NewTicker(Interval)
			defer tick.Stop()
			for {
				select {
				case <-tick.C:
					e.runPass(ctx, b)
				case <-ctx.Done():
					return
				}
			}
		})
	}
}

// runPass runs a pass in one bucket, and records the result. Throttling halves the delete rate, and a success doubles it again.
func (e *Expirer) runPass(parent context.Context, b *bucket) {
	ctx, cancel := context.WithTimeout(parent, passTimeout)
	defer cancel()
	deletedBefore := b.Deleted()
	expired, remaining, err := e.list(ctx, b)
	if err == nil {
		err = b.deleteWindows(ctx, expired)
	}
	isUnfinished := ctx.Err() != nil && b.Deleted() > deletedBefore
	if parent.Err() != nil || isUnfinished {
		return
	}
	if errors.Is(err, backends.ErrThrottled) {
		b.SlowDown()
	} else if err == nil {
		b.SpeedUp()
	}
	b.lastPass.Store(&pass{remaining: remaining, err: err})
}

// list returns the directories of the relay's expired windows in a bucket, and the other windows.
func (e *Expirer) list(ctx context.Context, b *bucket) (expired []string, remaining []frame.Window, _ error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for _, broker := range e.opts.Brokers() {
		dirs, err := b.Bucket.Dirs(ctx, frame.IncarnationDir(e.opts.ClusterID, broker, incarnation.Relay))
		if err != nil {
			return nil, nil, err
		}
		for _, dir := range dirs {
			_, id, parseErr := frame.ParseWindow(dir)
			switch {
			case parseErr != nil: // Walbridge has not created the directory.
			case hasExpired(id, e.opts.Clock.Now(), e.opts.Clock.Started(), e.opts.MaxOpenTime):
				expired = append(expired, dir)
			default:
				remaining = append(remaining, id)
			}
		}
	}
	return expired, remaining, nil
}

// hasExpired reports whether a window of the relay may be deleted by a daemon that has started at the given time.
func hasExpired(id frame.Window, now, started time.Time, maxOpenTime time.Duration) bool {
	end := id.End()
	if id.Start.Sub(now) > time.Minute { // An earlier daemon's clock was ahead.
		end = started
	}
	return now.Sub(end) >= maxOpenTime+Retention
}

// deleteWindows deletes windows concurrently, without reading them. It continues after errors other than throttling.
func (b *bucket) deleteWindows(ctx context.Context, dirs []string) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var running errgroup.Group
	running.SetLimit(concurrency)
	for _, dir := range dirs {
		running.Go(func() error {
			err := b.deleteWindow(ctx, dir)
			if errors.Is(err, backends.ErrThrottled) {
				stop(err)
			}
			return err
		})
	}
	err := running.Wait()
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause // err may be only the cancellation that the throttling of another window has caused.
	}
	return err
}

func (b *bucket) deleteWindow(ctx context.Context, dir string) error {
	var names []string
	for o, err := range b.Bucket.List(ctx, dir) {
		if err != nil {
			return err
		}
		if frame.IsWindowObject(o.Name) {
			names = append(names, o.Name)
		}
		if len(names) == deleter.MaxNames {
			if err := b.Delete(ctx, names); err != nil {
				return err
			}
			names = nil
		}
	}
	return b.Delete(ctx, names)
}
