package daemon

import (
	"context"
	"errors"
	"time"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/pool"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal"
	"github.com/walbridge/walbridge/server/write/combine"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// writers routes uploads by kind. Replicated and RF=1 data never share an object, because their retention differs.
type writers struct {
	replicated, unreplicated *writer
	// guard fences RF=1 uploads. onFenced is called when it finds the whole broker fenced.
	guard    uploadGuard
	onFenced func(error)
}

// uploadGuard rejects the RF=1 uploads of a fenced broker or leader.
type uploadGuard interface {
	// Admit is called before the entries are written, and Confirm before they are acknowledged.
	Admit(ctx context.Context, entries []*framev1.Entry) error
	Confirm(ctx context.Context, entries []*framev1.Entry, extent frame.Extent) error
}

// writer is the write path of one incarnation.
type writer struct {
	*combine.Combiner
	objects *pool.LoadingQueue[combine.Object]
}

func newWriters(opts Options, clock incarnation.Clock, zones *quorum.Bucket, incarnations map[incarnation.Kind]uint32,
	guard uploadGuard, onFenced func(error),
) (*writers, error) {
	r, err := newWriter(opts, clock, zones, incarnation.Replicated, incarnations[incarnation.Replicated])
	if err != nil {
		return nil, err
	}
	s, err := newWriter(opts, clock, zones, incarnation.Unreplicated, incarnations[incarnation.Unreplicated])
	if err != nil {
		return nil, err
	}
	return &writers{replicated: r, unreplicated: s, guard: guard, onFenced: onFenced}, nil
}

func newWriter(opts Options, clock incarnation.Clock, zones *quorum.Bucket, kind incarnation.Kind, number uint32) (
	*writer, error,
) {
	c := opts.Config
	id := frame.Identity{ClusterID: c.ClusterID, BrokerID: c.BrokerID, Incarnation: number}
	registerer := combine.WithLabels(opts.Registerer, kind, combine.AllZones)
	opener := &combine.Opener{Bucket: zones, Identity: id, Clock: clock, Logger: opts.Logger}
	objects := pool.New(pool.Options[combine.Object]{
		MinDepth: c.Pool.MinDepth, MaxItemAge: time.Duration(c.Pool.MaxItemAge),
		Load: opener.Open, Discard: opener.Discard, Registerer: registerer,
		OnDemand: true, // Most brokers upload at most one kind.
	})
	combiner, err := combine.New(combine.Options{
		Identity: id, Objects: objects, Caps: zones.Caps(), Logger: opts.Logger, Registerer: registerer,
		Writers: opts.Writers, Linger: time.Duration(c.Combine.Linger),
		MaxCopyBytes: int64(c.Limits.CopyBytes), FrameTimeout: time.Duration(c.Timeouts.Copy),
		// A backstop: quorum appends normally complete or fail within timeouts.write.
		AttemptTimeout: time.Duration(c.Timeouts.Write) * 3 / 2,
		Rotation:       combine.Rotation{Appends: c.Combine.MaxFramesPerObject, Age: time.Duration(c.Combine.ObjectAge)},
	})
	return &writer{combiner, objects}, err
}

func (w *writers) start(running *components) {
	for _, each := range []*writer{w.replicated, w.unreplicated} {
		running.start(each.objects.Run)
		running.start(each.Run)
	}
}

// Copy stores sections that are all of one kind.
func (w *writers) Copy(ctx context.Context, sections []frame.Section, waited time.Duration) (combine.Result, error) {
	if len(sections) > 0 && sections[0].Entry.GetReplicated() {
		return w.replicated.Copy(ctx, sections, waited)
	}
	result, err := w.copyUnreplicated(ctx, sections, waited)
	if errors.Is(err, wal.ErrFenced) {
		w.onFenced(err)
	}
	return result, err
}

func (w *writers) copyUnreplicated(ctx context.Context, sections []frame.Section, waited time.Duration) (
	combine.Result, error,
) {
	var entries []*framev1.Entry
	for _, s := range sections {
		if s.Entry.GetRestorable() { // Recovery ignores other sections, so they need no fencing.
			entries = append(entries, s.Entry)
		}
	}
	if len(entries) == 0 {
		return w.unreplicated.Copy(ctx, sections, waited)
	}
	if err := w.guard.Admit(ctx, entries); err != nil {
		return combine.Result{}, err
	}
	result, err := w.unreplicated.Copy(ctx, sections, waited)
	if err == nil {
		err = w.guard.Confirm(ctx, entries, result.Extent)
	}
	return result, err
}

// heartbeats returns the state of all frame writers. There are none if w is nil.
func (w *writers) heartbeats() []combine.Heartbeat {
	if w == nil {
		return nil
	}
	return append(w.replicated.Heartbeats(), w.unreplicated.Heartbeats()...)
}

// Stats returns the totals of both kinds.
func (w *writers) Stats() combine.Stats {
	a, b := w.replicated.Stats(), w.unreplicated.Stats()
	return combine.Stats{
		Writers: a.Writers + b.Writers, Busy: a.Busy + b.Busy, Queued: a.Queued + b.Queued, Frames: a.Frames + b.Frames,
		Bytes: a.Bytes + b.Bytes, Uploads: a.Uploads + b.Uploads, FailedFrames: a.FailedFrames + b.FailedFrames,
		Retries: a.Retries + b.Retries,
	}
}

func (w *writers) poolStatus() *walbridgev1.PoolStatus {
	st := &walbridgev1.PoolStatus{}
	for _, each := range []*writer{w.replicated, w.unreplicated} {
		s := each.objects.Stats()
		st.Ready += uint32(s.Depth)
		st.Target += uint32(s.Target)
		st.Loading += uint32(s.Loading)
		st.Created += s.Loaded
		st.Acquired += s.Acquired
		st.Discarded += s.DiscardedExpired + s.DiscardedClosed
		st.Failed += s.LoadErrors
	}
	return st
}
