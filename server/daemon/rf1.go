package daemon

import (
	"time"

	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/backup/gc"
	"github.com/walbridge/walbridge/server/backup/rf1/archive"
	"github.com/walbridge/walbridge/server/backup/rf1/compact"
	"github.com/walbridge/walbridge/server/backup/rf1/fence"
	"github.com/walbridge/walbridge/server/backup/rf1/repair"
	"github.com/walbridge/walbridge/server/rpc"
)

// compactionMemory is the memory that moving a window to the archive uses, in bytes.
const compactionMemory = compact.Memory

// rf1 holds the features for partitions with a replication factor of 1, whose backup may be their only other copy. No other
// file of the server imports the packages of these features.
type rf1 struct {
	// guard rejects the uploads of a broker that has been restored on another host.
	guard uploadGuard
	// compactor moves old data to the archive.
	compactor gc.Compactor
	// repairer copies objects to the buckets that lack them.
	repairer *repair.Repairer
}

// newRF1 creates the features, but starts nothing.
func newRF1(opts Options, strictZones *quorum.Bucket) (*rf1, error) {
	c := opts.Config
	repairer, err := repair.New(repair.Options{
		ClusterID:    c.ClusterID,
		Zones:        opts.Zones,
		Quorum:       c.Quorum,
		WriteTimeout: time.Duration(c.Timeouts.Copy),
		MaxOpenTime:  maxOpenTime(c),
		Logger:       opts.Logger,
		Registerer:   opts.Registerer,
	})
	if err != nil {
		return nil, err
	}
	compactor, err := compact.New(opts.Zones, c.LocalZone, opts.archiveZone())
	if err != nil {
		return nil, err
	}
	markers := fence.Broker{Zones: strictZones, Cluster: c.ClusterID, ID: c.BrokerID}
	guard := fence.NewGuard(markers)
	return &rf1{guard: guard, compactor: compactor, repairer: repairer}, nil
}

// scheduleRepair makes the repairer check the data that GC has retained.
func (f *rf1) scheduleRepair(r gc.Retained) { f.repairer.Submit(repair.Plan(r)) }

// withArchive returns a bucket that reads through to the archive.
func withArchive(zonal, archived *quorum.Bucket) rpc.Bucket {
	return &archive.TieredBucket{Bucket: zonal, Archive: archived}
}
