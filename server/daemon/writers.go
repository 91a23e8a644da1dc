package daemon

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/pool"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// writers store copies. The two kinds of data share neither lanes nor objects, since they are deleted by different rules.
type writers struct {
	replicated, single *writer
	// guard and fenced are for single replicas: fenced is called when the broker's logs were restored on another host.
	guard  *fence.Guard
	fenced func(error)
}

// writer stores the copies of one kind.
type writer struct {
	*combine.Combiner
	objects *pool.LoadingQueue[combine.Object]
}

func newWriters(opts Options, clock incarnation.Clock, zones *quorum.Bucket, replicated, single uint32, guard *fence.Guard,
	fenced func(error),
) (*writers, error) {
	r, err := newWriter(opts, clock, zones, incarnation.Replicated, replicated)
	if err != nil {
		return nil, err
	}
	s, err := newWriter(opts, clock, zones, incarnation.Unreplicated, single)
	if err != nil {
		return nil, err
	}
	return &writers{replicated: r, single: s, guard: guard, fenced: fenced}, nil
}

func newWriter(opts Options, clock incarnation.Clock, zones *quorum.Bucket, kind incarnation.Kind, number uint32) (*writer, error) {
	id := frame.Identity{ClusterID: opts.ClusterID, BrokerID: opts.BrokerID, Incarnation: number}
	registerer := prometheus.WrapRegistererWith(prometheus.Labels{"kind": kind.Label()}, opts.Registerer)
	opener := &combine.Opener{Bucket: zones, Identity: id, Clock: clock, Logger: opts.Logger}
	p := opts.Pool
	// Most brokers have one kind at most, and the other shall open nothing.
	p.OnDemand = true
	p.Load, p.Discard, p.Registerer = opener.Open, opener.Discard, registerer
	objects := pool.New(p)
	c := opts.Combine
	c.Identity, c.Objects, c.Caps, c.Logger, c.Registerer = id, objects, zones.Caps(), opts.Logger, registerer
	combiner, err := combine.New(c)
	return &writer{combiner, objects}, err
}

func (w *writers) start(running *parts) {
	for _, one := range []*writer{w.replicated, w.single} {
		running.start(one.objects.Run)
		running.start(one.Run)
	}
}

// Copy stores sections that are all of one kind.
func (w *writers) Copy(ctx context.Context, sections []frame.Section, waited time.Duration) (combine.Result, error) {
	if len(sections) > 0 && sections[0].Entry.GetReplicated() {
		return w.replicated.Copy(ctx, sections, waited)
	}
	result, err := w.copySingle(ctx, sections, waited)
	if errors.Is(err, fence.ErrFenced) {
		w.fenced(err)
	}
	return result, err
}

func (w *writers) copySingle(ctx context.Context, sections []frame.Section, waited time.Duration) (combine.Result, error) {
	epoch := int64(-1)
	for _, s := range sections {
		if s.Entry.GetRestorable() { // A restore takes nothing else.
			epoch = s.Entry.GetBrokerEpoch()
		}
	}
	if epoch < 0 {
		return w.single.Copy(ctx, sections, waited)
	}
	if err := w.guard.Admit(ctx, epoch); err != nil {
		return combine.Result{}, err
	}
	result, err := w.single.Copy(ctx, sections, waited)
	if err == nil {
		err = w.guard.Confirm(ctx, epoch, result.Extent)
	}
	return result, err
}

// Heartbeats returns those of all lanes.
func (w *writers) Heartbeats() []combine.Heartbeat {
	return append(w.replicated.Heartbeats(), w.single.Heartbeats()...)
}

// Stats returns the sums.
func (w *writers) Stats() combine.Stats {
	a, b := w.replicated.Stats(), w.single.Stats()
	return combine.Stats{
		Writers: a.Writers + b.Writers, Busy: a.Busy + b.Busy, Queued: a.Queued + b.Queued, Frames: a.Frames + b.Frames,
		Bytes: a.Bytes + b.Bytes, Uploads: a.Uploads + b.Uploads, FailedFrames: a.FailedFrames + b.FailedFrames,
		Retries: a.Retries + b.Retries,
	}
}

func (w *writers) poolStatus() *walbridgev1.PoolStatus {
	st := &walbridgev1.PoolStatus{}
	for _, one := range []*writer{w.replicated, w.single} {
		s := one.objects.Stats()
		st.Ready += uint32(s.Depth)
		st.Target += uint32(s.Target)
		st.Loading += uint32(s.Loading)
		st.Created += s.Loaded
		st.Acquired += s.HandedOut
		st.Discarded += s.DiscardedAged + s.DiscardedClosed
		st.Failed += s.LoadErrors
	}
	return st
}
