package daemon

import (
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/wal/gc"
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

func newCollector(opts Options, clock incarnation.Clock, incarnations map[incarnation.Kind]uint32, store catalog.Store,
	pins func() *walbridgev1.RetentionPins, features *rf1,
) *gc.Collector {
	c, kinds := opts.Config, map[uint32]incarnation.Kind{}
	for kind, number := range incarnations {
		kinds[number] = kind
	}
	return gc.New(gc.Options{
		ClusterID: c.ClusterID, BrokerID: c.BrokerID, Zones: opts.Zones, Archive: opts.archiveZone(), Quorum: c.Quorum,
		Store: store, Compactor: features.compactor, OnRetained: features.scheduleRepair,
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
	})
}
