package daemon

import (
	"context"
	"time"

	"github.com/walbridge/walbridge/pool"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup"
	"github.com/walbridge/walbridge/server/backup/audit"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/backup/repair"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/rpc"
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// minBackgroundInterval is the time between the writes of records for which nobody waits, unless combine.linger is longer.
const minBackgroundInterval = 250 * time.Millisecond

// startBackup waits for an incarnation, starts the backup's writer, repair, GC and check, and then accepts backup uploads. If ctx
// is canceled, or the broker has another history than the buckets, it returns nil early.
func (d *instance) startBackup(ctx context.Context) error {
	repairer, err := d.newRepairer()
	if err != nil {
		return err
	}
	claimed, ok := d.claimIncarnation(ctx, repairer)
	if !ok {
		return nil
	}
	w, err := d.newWriter(claimed)
	if err != nil {
		return err
	}
	collector, err := d.newCollector(claimed, repairer)
	if err != nil {
		return err
	}
	expirer := d.newExpirer(collector.ZonalDeleters(), collector.RelayBrokers)
	auditor := d.newAuditor()

	d.backup.start(w.Objects.Run) // The pool starts before its combiner, so that the combiner stops first.
	d.backup.start(w.Run)
	d.combiner.Store(w.Combiner)
	d.backup.start(w.Guard.Prefetch)
	d.backup.start(repairer.Run)
	if len(d.opts.Zones) > 1 {
		d.backup.start(repairer.RunRebuilds)
	} else {
		claim := incarnation.ClaimName(d.opts.Config.ClusterID, d.opts.Config.BrokerID, claimed)
		d.backup.start(func(ctx context.Context) { repairer.WatchOnlyBucket(ctx, claim, auditor.CheckSoon) })
	}
	d.backup.start(collector.Run)
	d.backup.start(expirer.Run)
	d.backup.start(auditor.Run)

	d.service.Open(rpc.Backup{
		Incarnation: claimed,
		Copier:      w,
		PoolStatus:  func() *walbridgev1.PoolStatus { return d.poolStatus(w) },
		GC:          collector,
		Expirer:     expirer,
		Auditor:     auditor,
		Missing:     repairer.Missing,
		Incomplete:  repairer.Incomplete,
	})
	d.server.setReady()
	return nil
}

func (d *instance) newRepairer() (*repair.Repairer, error) {
	c := d.opts.Config
	return repair.New(repair.Options{
		ClusterID:    c.ClusterID,
		Zones:        d.opts.Zones,
		Quorum:       c.Quorum,
		WriteTimeout: time.Duration(c.Timeouts.Copy),
		MaxOpenTime:  maxOpenTime(c),
		Logger:       d.opts.Logger,
		Registerer:   d.opts.Registerer,
	})
}

func (d *instance) newAuditor() *audit.Auditor {
	return audit.New(audit.Options{
		ClusterID:  d.opts.Config.ClusterID,
		BrokerID:   d.opts.Config.BrokerID,
		Store:      d.stored,
		Report:     d.service.UploadReport,
		Logger:     d.opts.Logger,
		Registerer: d.opts.Registerer,
	})
}

func (d *instance) newWriter(claimed uint32) (*backup.Writer, error) {
	c := d.opts.Config
	id := frame.Identity{ClusterID: c.ClusterID, BrokerID: c.BrokerID, Incarnation: claimed}
	registerer := appender.WithLabels(d.opts.Registerer, appender.Backup, appender.AllZones)
	guard := fence.NewGuard(fence.Broker{Zones: d.strictZones, Cluster: c.ClusterID, ID: c.BrokerID}, d.clock.Now)
	opener := &appender.Opener{Bucket: d.zones, Identity: id, Create: guard.Create, Clock: d.clock, Logger: d.opts.Logger}
	objects := pool.New(pool.Options[appender.Object]{
		MinDepth:   c.Pool.MinDepth,
		MaxItemAge: c.MaxItemAge(),
		Load:       opener.Open,
		Discard:    opener.Discard,
		OnDemand:   true, // Many brokers have no backup.
		Registerer: registerer,
	})

	// An append to the quorum normally completes or fails within timeouts.write, so this longer timeout is only a backstop.
	attemptTimeout := time.Duration(c.Timeouts.Write) * 3 / 2
	// A write that is faster than this can grow by half, and still ends before a backend would repeat it.
	slowWrite := time.Duration(c.Timeouts.Write) / 4
	combiner, err := combine.New(combine.Options{
		Identity:           id,
		Writers:            d.opts.Writers,
		Interval:           time.Duration(c.Combine.Linger),
		BackgroundInterval: max(time.Duration(c.Combine.Linger), minBackgroundInterval),
		MaxCopyBytes:       config.MaxCopyBytes,
		FrameTimeout:       time.Duration(c.Timeouts.Copy),
		Appender: appender.Options{
			Objects:        objects,
			Caps:           d.zones.Caps(),
			Rotation:       appender.Rotation{Appends: c.Combine.MaxFramesPerObject, Age: time.Duration(c.Combine.ObjectAge)},
			AttemptTimeout: attemptTimeout,
			SlowAppend:     slowWrite,
			Logger:         d.opts.Logger,
			Metrics:        appender.NewMetrics(registerer),
		},
	})
	if err != nil {
		return nil, err
	}
	return &backup.Writer{Combiner: combiner, Objects: objects, Guard: guard}, nil
}

// heartbeats returns the state of the backup's frame writers. There are none until the backup has started.
func (d *instance) heartbeats() []combine.Heartbeat {
	combiner := d.combiner.Load()
	if combiner == nil {
		return nil
	}
	return combiner.Heartbeats()
}

// poolStatus returns the totals of the backup's pool and the relay's pools.
func (d *instance) poolStatus(w *backup.Writer) *walbridgev1.PoolStatus {
	pools := append(d.relay.PoolStats(), w.Objects.Stats())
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
