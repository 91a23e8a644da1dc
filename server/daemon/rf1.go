package daemon

import (
	"slices"
	"time"

	"github.com/walbridge/walbridge/backends/quorum"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/rpc"
	"github.com/walbridge/walbridge/server/wal/gc"
	"github.com/walbridge/walbridge/server/wal/rf1/archive"
	"github.com/walbridge/walbridge/server/wal/rf1/compact"
	"github.com/walbridge/walbridge/server/wal/rf1/fence"
	"github.com/walbridge/walbridge/server/wal/rf1/recovery"
	"github.com/walbridge/walbridge/server/wal/rf1/repair"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// compactionMemory is the memory that moving a window to the archive uses, in bytes.
const compactionMemory = compact.Memory

// rf1 holds the RF=1 features. No other file of the server imports their packages.
type rf1 struct {
	guard     uploadGuard
	recoverer rpc.Recoverer
	compactor gc.Compactor
	repairer  *repair.Repairer
}

func newRF1(opts Options, strictZones *quorum.Bucket, stored rpc.Bucket, pins func() *walbridgev1.RetentionPins) (
	*rf1, error,
) {
	c := opts.Config
	repairer, err := repair.New(repair.Options{
		ClusterID: c.ClusterID, Zones: opts.Zones, Quorum: c.Quorum,
		WriteTimeout: time.Duration(c.Timeouts.Copy), MaxOpenTime: maxOpenTime(c),
		IsCoordinator: func() bool {
			live := pins().GetLiveBrokers()
			return len(live) == 0 || slices.Min(live) == c.BrokerID
		},
		Logger: opts.Logger, Registerer: opts.Registerer,
	})
	if err != nil {
		return nil, err
	}
	compactor, err := compact.New(opts.Zones, c.LocalZone, opts.archiveZone())
	if err != nil {
		return nil, err
	}
	markers := fence.Broker{Zones: strictZones, Cluster: c.ClusterID, ID: c.BrokerID}
	guard := fence.NewGuard(markers, incarnation.Self(opts.Version))
	recoverer := recovery.New(recovery.Options{Guard: guard, Store: stored, MaxOpenTime: maxOpenTime(c), Logger: opts.Logger})
	return &rf1{guard: guard, recoverer: recoverer, compactor: compactor, repairer: repairer}, nil
}

// scheduleRepair makes the repairer check the data that GC has retained.
func (f *rf1) scheduleRepair(r gc.Retained) { f.repairer.Submit(repair.Plan(r)) }

// withArchive returns a bucket that reads through to the archive.
func withArchive(zonal, archived *quorum.Bucket) rpc.Bucket {
	return &archive.TieredBucket{Bucket: zonal, Archive: archived}
}
