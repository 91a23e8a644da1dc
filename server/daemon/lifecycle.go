package daemon

import (
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/wal/gc"
	"github.com/walbridge/walbridge/server/wal/rf1/compact"
	"github.com/walbridge/walbridge/server/wal/rf1/repair"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// maxOpenTime bounds the time from an object's creation until its last append has completed.
func maxOpenTime(c *config.Config) time.Duration {
	return c.MaxObjectOpenTime() + time.Duration(c.Timeouts.Copy)
}

// relayedLifetime returns how long the relay's objects typically exist. GC adds half of a window and of its interval.
func relayedLifetime(c *config.Config) time.Duration {
	return gc.RelayedRetention + maxOpenTime(c) + gc.Interval
}

func newRepairer(opts Options, pins func() *walbridgev1.RetentionPins) (*repair.Repairer, error) {
	c := opts.Config
	return repair.New(repair.Options{
		ClusterID: c.ClusterID, Zones: opts.Zones, Quorum: c.Quorum,
		WriteTimeout: time.Duration(c.Timeouts.Copy), MaxOpenTime: maxOpenTime(c),
		IsCoordinator: func() bool {
			live := pins().GetLiveBrokers()
			return len(live) == 0 || slices.Min(live) == c.BrokerID
		},
		Logger: opts.Logger, Registerer: opts.Registerer,
	})
}

func newCollector(opts Options, clock incarnation.Clock, numbers map[incarnation.Kind]uint32, store catalog.Store,
	pins func() *walbridgev1.RetentionPins, repairer *repair.Repairer,
) (*gc.Collector, error) {
	c, kinds := opts.Config, map[uint32]incarnation.Kind{}
	for kind, number := range numbers {
		kinds[number] = kind
	}
	var archived *backends.Zone
	if opts.Archive != nil {
		archived = &backends.Zone{Name: config.ArchiveName, Bucket: opts.Archive}
	}
	compactor, err := compact.New(opts.Zones, c.LocalZone, archived)
	if err != nil {
		return nil, err
	}
	return gc.New(gc.Options{
		ClusterID: c.ClusterID, BrokerID: c.BrokerID, Zones: opts.Zones, Archive: archived, Quorum: c.Quorum,
		Store: store, Compactor: compactor, OnRetained: repairer.Submit,
		Clock: clock, Incarnations: kinds, Retention: time.Duration(c.Retention), MaxOpenTime: maxOpenTime(c),
		Report: func() gc.Report {
			p := pins()
			if p == nil {
				return gc.Report{}
			}
			set := &framev1.PinSet{Partitions: p.GetPartitions(), DeletedTopicIds: p.GetDeletedTopicIds()}
			return gc.Report{Pins: set, LiveBrokers: p.GetLiveBrokers()}
		},
		Logger: opts.Logger, Registerer: opts.Registerer,
	}), nil
}
