package daemon

import (
	"cmp"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
	"github.com/walbridge/walbridge/server/lifecycle/repair"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/rpc"
)

// objectsOf are how long objects are open, for followers' batches as for copies.
func objectsOf(opts Options, clock incarnation.Clock) batchstore.Objects {
	return batchstore.Objects{
		Clock: clock, MaxItemAge: cmp.Or(opts.Pool.MaxItemAge, 2*time.Minute), Age: cmp.Or(opts.Combine.Rotation.Age, time.Minute),
	}
}

// openFor is how long after its opening an object may still take frames: it waits in the pool, then a lane uses it, and the last frame takes
// its time.
func openFor(opts Options, objects batchstore.Objects) time.Duration {
	return objects.MaxItemAge + objects.Age + cmp.Or(opts.Combine.FrameTimeout, 30*time.Second)
}

// newSweeper returns what deletes old data, given the daemon's incarnations and what the agent has said.
func newSweeper(opts Options, objects batchstore.Objects, replicated, single uint32, needed func() *rpc.RetentionPins,
	archive *gc.Archive, repairer *repair.Repairer,
) *gc.Collector {
	return gc.New(gc.Options{
		ClusterID: opts.ClusterID, BrokerID: opts.BrokerID, Zones: opts.Zones, Quorum: cmp.Or(opts.Quorum.Quorum, len(opts.Zones)/2+1),
		Clock: objects.Clock, Incarnations: map[uint32]incarnation.Kind{replicated: incarnation.Replicated, single: incarnation.Unreplicated},
		Retention: cmp.Or(opts.Retention, time.Hour), MaxOpenTime: openFor(opts, objects),
		Pins:       func() *gc.RetentionPins { return neededMinutes(needed(), objects.Clock, single) },
		OnRetained: func(minutes []string, away []bool) { repairer.Submit(repair.Plan{Windows: minutes, Unreachable: away}) },
		Archive:    archive, Logger: opts.Logger, Registerer: opts.Registerer,
	})
}

// neededMinutes says the same of minutes. What the agent may not know of was stored by this daemon, in the incarnation of
// single replicas.
func neededMinutes(n *rpc.RetentionPins, clock incarnation.Clock, single uint32) *gc.RetentionPins {
	if n == nil {
		return nil
	}
	m := &gc.RetentionPins{Oldest: gc.Window{Incarnation: single, Time: clock.At(n.AsOf)}}
	if n.First != nil {
		m.First = minuteOf(*n.First)
	}
	if n.Oldest != nil {
		if oldest := minuteOf(*n.Oldest); oldest.Compare(m.Oldest) < 0 {
			m.Oldest = oldest
		}
	}
	return m
}

func minuteOf(o frame.ObjectID) gc.Window {
	return gc.Window{Incarnation: o.Incarnation, Time: ulid.Time(o.ULID.Time())}
}
