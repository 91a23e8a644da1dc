package daemon

import (
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/lifecycle/archive"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
	"github.com/walbridge/walbridge/server/lifecycle/repair"
	"github.com/walbridge/walbridge/server/rpc"
)

// maxOpenTime bounds the time from an object's creation until its last append has completed.
func maxOpenTime(c *config.Config) time.Duration {
	return c.MaxObjectOpenTime() + time.Duration(c.Timeouts.Copy)
}

// relayedLifetime returns how long the relay's objects typically exist. GC adds half of a window and of its interval.
func relayedLifetime(c *config.Config) time.Duration {
	return gc.RelayedRetention + maxOpenTime(c) + gc.Interval
}

func newCollector(opts Options, clock incarnation.Clock, numbers map[incarnation.Kind]uint32,
	pins func() *rpc.RetentionPins, archived *gc.Archive, repairer *repair.Repairer,
) *gc.Collector {
	c, kinds := opts.Config, map[uint32]incarnation.Kind{}
	for kind, number := range numbers {
		kinds[number] = kind
	}
	return gc.New(gc.Options{
		ClusterID: c.ClusterID, BrokerID: c.BrokerID, Zones: opts.Zones, Quorum: c.Quorum,
		Clock: clock, Incarnations: kinds, Retention: time.Duration(c.Retention), MaxOpenTime: maxOpenTime(c),
		Pins: func() *gc.RetentionPins { return pinnedWindows(pins(), clock, numbers[incarnation.Unreplicated]) },
		OnRetained: func(windows []string, unreachable []bool) {
			repairer.Submit(repair.Plan{Windows: windows, Unreachable: unreachable})
		},
		Archive: archived, Logger: opts.Logger, Registerer: opts.Registerer,
	})
}

// pinnedWindows converts the agent's pins from objects to windows. RF=1 uploads after the agent's report was taken are
// always pinned.
func pinnedWindows(n *rpc.RetentionPins, clock incarnation.Clock, unreplicated uint32) *gc.RetentionPins {
	if n == nil {
		return nil
	}
	m := &gc.RetentionPins{Oldest: gc.Window{Incarnation: unreplicated, Time: clock.At(n.AsOf)}}
	if n.First != nil {
		m.First = windowOf(*n.First)
	}
	if n.Oldest != nil {
		if oldest := windowOf(*n.Oldest); oldest.Compare(m.Oldest) < 0 {
			m.Oldest = oldest
		}
	}
	return m
}

func windowOf(o frame.ObjectID) gc.Window {
	return gc.Window{Incarnation: o.Incarnation, Time: ulid.Time(o.ULID.Time())}
}

// newArchive returns a read view of the zones plus the archive, and the GC hook that archives windows. The caller
// must close the view's Archive.
func newArchive(opts Options, zones *quorum.Bucket) (*archive.TieredBucket, *gc.Archive, error) {
	store, err := quorum.New([]backends.Zone{{Name: config.ArchiveName, Bucket: opts.Archive}}, quorum.Relaxed)
	if err != nil {
		return nil, nil, err
	}
	archiver, err := archive.New(opts.Zones, opts.Config.LocalZone, store)
	return &archive.TieredBucket{Bucket: zones, Archive: store}, &gc.Archive{
		Zone: backends.Zone{Name: config.ArchiveName, Bucket: opts.Archive}, Store: archiver.Store,
	}, err
}
