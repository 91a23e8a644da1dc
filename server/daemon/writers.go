package daemon

import (
	"context"
	"errors"
	"time"

	"github.com/walbridge/walbridge/pool"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/combine"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// writers is the backup's write path. It routes each upload by its kind: replicated and RF=1 data never share an object,
// because their retention differs.
type writers struct {
	replicated   *writer
	unreplicated *writer
	// guard fences RF=1 uploads.
	guard uploadGuard
	// onFenced is called when guard finds that the broker is fenced.
	onFenced func(error)
}

// uploadGuard rejects the RF=1 uploads of a fenced broker.
type uploadGuard interface {
	// Admit is called before the entries are written.
	Admit(ctx context.Context, entries []*framev1.Entry) error
	// Confirm is called after the entries were written to the extent, and before they are acknowledged.
	Confirm(ctx context.Context, entries []*framev1.Entry, extent frame.Extent) error
}

// writer is the write path for one kind of data: a combiner, and the pool of open objects to which it appends frames.
type writer struct {
	*combine.Combiner
	objects *pool.LoadingQueue[combine.Object]
}

func (d *instance) newWriters(claimed incarnations, guard uploadGuard) (*writers, error) {
	replicated, err := d.newWriter(incarnation.Replicated, claimed)
	if err != nil {
		return nil, err
	}
	unreplicated, err := d.newWriter(incarnation.Unreplicated, claimed)
	if err != nil {
		return nil, err
	}
	return &writers{replicated: replicated, unreplicated: unreplicated, guard: guard, onFenced: d.cancel}, nil
}

func (d *instance) newWriter(kind incarnation.Kind, claimed incarnations) (*writer, error) {
	c := d.opts.Config
	id := frame.Identity{ClusterID: c.ClusterID, BrokerID: c.BrokerID, Incarnation: claimed[kind]}
	registerer := combine.WithLabels(d.opts.Registerer, kind, combine.AllZones)
	opener := &combine.Opener{Bucket: d.zones, Identity: id, Clock: d.clock, Logger: d.opts.Logger}
	objects := pool.New(pool.Options[combine.Object]{
		MinDepth:   c.Pool.MinDepth,
		MaxItemAge: c.MaxItemAge(),
		Load:       opener.Open,
		Discard:    opener.Discard,
		OnDemand:   true, // Most brokers upload at most one kind.
		Registerer: registerer,
	})

	// An append to the quorum normally completes or fails within timeouts.write, so this longer timeout is only a backstop.
	attemptTimeout := time.Duration(c.Timeouts.Write) * 3 / 2
	combiner, err := combine.New(combine.Options{
		Identity:       id,
		Objects:        objects,
		Caps:           d.zones.Caps(),
		Writers:        d.opts.Writers,
		Linger:         time.Duration(c.Combine.Linger),
		MaxCopyBytes:   int64(c.Limits.CopyBytes),
		FrameTimeout:   time.Duration(c.Timeouts.Copy),
		AttemptTimeout: attemptTimeout,
		Rotation:       combine.Rotation{Appends: c.Combine.MaxFramesPerObject, Age: time.Duration(c.Combine.ObjectAge)},
		Logger:         d.opts.Logger,
		Registerer:     registerer,
	})
	if err != nil {
		return nil, err
	}
	return &writer{Combiner: combiner, objects: objects}, nil
}

func (w *writers) all() []*writer { return []*writer{w.replicated, w.unreplicated} }

// start starts each pool before its combiner, so that the combiner stops first.
func (w *writers) start(running *components) {
	for _, each := range w.all() {
		running.start(each.objects.Run)
		running.start(each.Run)
	}
}

// Copy stores sections that are all of one kind. waited is the time that their records have already spent in the broker.
func (w *writers) Copy(ctx context.Context, sections []frame.Section, waited time.Duration) (combine.Result, error) {
	if len(sections) > 0 && sections[0].Entry.GetReplicated() {
		return w.replicated.Copy(ctx, sections, waited)
	}
	result, err := w.copyUnreplicated(ctx, sections, waited)
	if errors.Is(err, backup.ErrFenced) {
		w.onFenced(err)
	}
	return result, err
}

// copyUnreplicated stores RF=1 sections, and checks before and after the write that their broker is not fenced.
func (w *writers) copyUnreplicated(
	ctx context.Context, sections []frame.Section, waited time.Duration,
) (combine.Result, error) {
	var entries []*framev1.Entry
	for _, s := range sections {
		if s.Entry.GetRestorable() { // A restore ignores other sections, so they need no fencing.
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
	if err != nil {
		return result, err
	}
	return result, w.guard.Confirm(ctx, entries, result.Extent)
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
	var total combine.Stats
	for _, each := range w.all() {
		stats := each.Stats()
		total.Writers += stats.Writers
		total.Busy += stats.Busy
		total.Queued += stats.Queued
		total.Frames += stats.Frames
		total.Bytes += stats.Bytes
		total.Uploads += stats.Uploads
		total.FailedFrames += stats.FailedFrames
		total.Retries += stats.Retries
	}
	return total
}

// poolStatus returns the totals of the backup's pools and the relay's pools.
func (d *instance) poolStatus(w *writers) *walbridgev1.PoolStatus {
	pools := d.relay.PoolStats()
	for _, each := range w.all() {
		pools = append(pools, each.objects.Stats())
	}
	total := &walbridgev1.PoolStatus{}
	for _, stats := range pools {
		total.Ready += uint32(stats.Depth)
		total.Target += uint32(stats.Target)
		total.Loading += uint32(stats.Loading)
		total.Created += stats.Loaded
		total.Acquired += stats.Acquired
		total.AcquiredWarm += stats.AcquiredWarm
		total.Discarded += stats.DiscardedExpired + stats.DiscardedClosed
		total.Failed += stats.LoadErrors
	}
	return total
}
