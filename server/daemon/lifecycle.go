package daemon

import (
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/lifecycle/archive"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
	"github.com/walbridge/walbridge/server/lifecycle/repair"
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
	_ func() *walbridgev1.RetentionPins, archived *gc.Archive, repairer *repair.Repairer,
) *gc.Collector {
	c, kinds := opts.Config, map[uint32]incarnation.Kind{}
	for kind, number := range numbers {
		kinds[number] = kind
	}
	return gc.New(gc.Options{
		ClusterID: c.ClusterID, BrokerID: c.BrokerID, Zones: opts.Zones, Quorum: c.Quorum,
		Clock: clock, Incarnations: kinds, Retention: time.Duration(c.Retention), MaxOpenTime: maxOpenTime(c),
		Pins: func() *gc.RetentionPins { return nil },
		OnRetained: func(windows []string, unreachable []bool) {
			repairer.Submit(repair.Plan{Windows: windows, Unreachable: unreachable})
		},
		Archive: archived, Logger: opts.Logger, Registerer: opts.Registerer,
	})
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
