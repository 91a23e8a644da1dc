// Package gc deletes objects whose retention has expired, and summarizes, compacts and archives the backup (ADR 33).
//
// The unit of work is a window: the directory of the objects that one incarnation opened within one minute. The relay
// has its own incarnation number, so a window belongs either to the relay or to the backup. Each pass has three steps:
//
//  1. Plan: list the buckets, and let [Decide] determine which windows are old enough.
//  2. Delete: remove the relay's expired windows from each bucket, without reading them.
//  3. Inspect: compare each of the backup's windows with the retention pins, which state the offsets that partitions still
//     require. Delete the window if nothing in it was pinned within the retention period (ADR 49), and otherwise compact
//     or archive it when that is due. A pass inspects only the windows that are due (schedule.go).
//
// GC stores no state except the pins (pins.go) and summaries. It fails closed: data is retained whenever its content,
// its pins or the daemon's right to delete is unknown. Only the relay's objects expire without a quorum (relayed.go).
package gc

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Interval is the time between GC passes.
const Interval = time.Minute

// archiveEvery is the number of GC passes per archive listing. Archived data lives for days, and listings are billed.
const archiveEvery = 60

// minWindowAge is the age at which a window of the backup is archived, and at which its data can first be deleted. A shorter
// Options.Retention replaces it.
const minWindowAge = time.Hour

// deletesPerSecond limits object deletions per bucket. It is about ten times a busy broker's write rate.
const deletesPerSecond = 2000

// RelayedRetention is the minimum lifetime of the relay's objects. Followers read them within seconds.
const RelayedRetention = time.Minute

// Options configures a Collector. Fields without a default are required.
type Options struct {
	ClusterID string
	BrokerID  int32
	// Zones are collected independently, because relayed batches exist in only one bucket.
	Zones []backends.Zone
	// Archive receives data that is older than minWindowAge. By default such data stays in the zonal buckets.
	Archive *backends.Zone
	// Zonal reads and writes Zones as one bucket. It holds the pins.
	Zonal catalog.Store
	// Store reads Zones and Archive as one bucket.
	Store catalog.Store
	// Compactor rewrites the windows of Store.
	Compactor Compactor
	// Quorum is the number of buckets required for an incarnation claim.
	Quorum int
	// Clock is the clock with which the running daemon names its objects.
	Clock incarnation.Clock
	// Incarnation is the running daemon's incarnation.
	Incarnation uint32
	// Retention is how long a record stays in the backup after Kafka has deleted it.
	Retention time.Duration
	// MaxOpenTime is how long an object accepts writes after it is opened.
	MaxOpenTime time.Duration
	// Report returns the agent's last report, which Run stores as the broker's pins. Without one, only the pins
	// in the buckets apply.
	Report func() Report
	// OnRetained, if set, is called in each pass of Run with the data that should be in every zonal bucket.
	OnRetained func(Retained)
	// Logger defaults to discarding all output.
	Logger *slog.Logger
	// Registerer registers the walbridge_gc_* metrics. Default: none.
	Registerer prometheus.Registerer
}

// Compactor rewrites windows. It never deletes.
type Compactor interface {
	// Compact copies the sections that keep accepts into new objects, and verifies them. If it succeeds, the objects in
	// w may be deleted. If it fails, the created objects may be deleted.
	Compact(ctx context.Context, w *catalog.Window, keep func(*framev1.Entry) bool) (created []string, err error)
}

// Retained is the data that should be in every zonal bucket.
type Retained struct {
	// Windows lists the directories of the backup that are closed to writes.
	Windows []string
	// Markers lists the directories of fence markers and pins.
	Markers []string
	// Unreachable reports which buckets could not be listed. It is indexed like Options.Zones.
	Unreachable []bool
}

// Report is the agent's view of the cluster. The zero value means that it is unknown.
type Report struct {
	// Pins are the retention pins of the partitions that the broker leads.
	Pins *framev1.PinSet
	// LiveBrokers lists the unfenced brokers. The daemon of the live broker with the lowest ID also collects the data of
	// the brokers that are not live.
	LiveBrokers []int32
	// IsBackupDisabled is set if the broker selects no topic. The report then counts only if the cluster has had a backup.
	IsBackupDisabled bool
}

// Collector garbage-collects the objects of its own broker, and possibly those of brokers that are not live. It is safe
// for concurrent use.
type Collector struct {
	opts Options
	// zones is Options.Zones, followed by the archive if one is configured.
	zones     []*zone
	inspector inspector
	// hasFoundPins reports whether the buckets have been seen to have any broker's pins.
	hasFoundPins atomic.Bool

	planMu sync.Mutex // guards own and adopted
	own    *brokerState
	// adopted holds the brokers that are not live and whose data this daemon collects.
	adopted map[int32]*brokerState

	mu sync.Mutex
	// haltErr is the error of the last planning.
	haltErr error
	// windowErr is the error of the last inspection of windows.
	windowErr error
	// pinsErr is the error of the last write of the pins.
	pinsErr error
}

// brokerState is the part of a broker's State that is kept between passes.
type brokerState struct {
	id      int32
	started time.Time
	// incarnation is that of the broker's running daemon, or 0 for an adopted broker.
	incarnation uint32
	// hasZonalWindows reports whether the zonal buckets had any of the broker's windows, or failed, at the last listing.
	hasZonalWindows bool
}

// New returns a Collector. Call Run to start it.
func New(opts Options) *Collector {
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	c := &Collector{
		opts:      opts,
		inspector: inspector{windows: map[string]*trackedWindow{}, storedUntil: map[catalog.TopicID]time.Time{}},
		own:       &brokerState{id: opts.BrokerID, started: opts.Clock.Started(), incarnation: opts.Incarnation},
	}
	for _, z := range opts.Zones {
		c.zones = append(c.zones, newZone(z, deletesPerSecond))
	}
	if opts.Archive != nil {
		c.zones = append(c.zones, newZone(*opts.Archive, deletesPerSecond))
	}
	c.registerMetrics(opts.Registerer)
	return c
}

// isArchive reports whether an index into c.zones refers to the archive.
func (c *Collector) isArchive(zoneIndex int) bool { return zoneIndex >= len(c.opts.Zones) }

// Run stores the broker's pins, and starts a pass immediately and every Interval, until ctx is canceled. A slow bucket does
// not delay deletes of relayed data in the others.
func (c *Collector) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	workers.Go(func() { c.runPinWrites(ctx) })
	passes := 0
	for ctx.Err() == nil {
		scope := zonesOnly
		if passes%archiveEvery == 0 {
			scope = zonesAndArchive
		}
		plan, err := c.plan(ctx, scope)
		c.setError(ctx, &c.haltErr, err, "GC resumed", func() {
			c.opts.Logger.Warn("GC is halted; expired objects are not being deleted", "err", err)
		})
		if err == nil {
			c.startPass(ctx, &workers, plan)
			passes++
		} else if !errors.Is(err, ErrSuperseded) {
			workers.Go(func() { c.collectRelayed(ctx) })
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// startPass executes a plan in the background, with one worker per bucket and one for the inspections. It skips the
// workers that are still busy with an earlier plan.
func (c *Collector) startPass(ctx context.Context, workers *sync.WaitGroup, plan *Plan) {
	startUnlessBusy := func(busy *sync.Mutex, work func()) {
		if busy.TryLock() {
			workers.Go(func() {
				defer busy.Unlock()
				work()
			})
		}
	}
	if c.opts.OnRetained != nil {
		c.opts.OnRetained(plan.retained)
	}
	for i, z := range c.zones {
		if !plan.zones[i].skipped {
			startUnlessBusy(&z.busy, func() { _ = z.collect(ctx, plan.zones[i]) }) // Status reports the error.
		}
	}
	startUnlessBusy(&c.inspector.busy, func() {
		c.inspectDueWindows(ctx, plan)
		err := cmp.Or(plan.pinsErr, c.inspector.totals().err)
		c.setError(ctx, &c.windowErr, err, "GC of the backup resumed", func() {
			c.opts.Logger.Warn("GC of the backup failed; it is retained", "err", err)
		})
	})
}

// setError stores err, which may be nil, in *last, unless ctx is canceled. It calls warn when a failure begins, and logs
// resumedMessage when the failure ends. A change to or from ErrSuperseded counts as a new failure.
func (c *Collector) setError(ctx context.Context, last *error, err error, resumedMessage string, warn func()) {
	if ctx.Err() != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	wasFailing := *last != nil
	hasCauseChanged := errors.Is(err, ErrSuperseded) != errors.Is(*last, ErrSuperseded)
	switch {
	case err == nil && wasFailing:
		c.opts.Logger.Info(resumedMessage)
	case err != nil && (!wasFailing || hasCauseChanged):
		warn()
	}
	*last = err
}

// Collect runs one pass that inspects every window, and compacts those with expired sections whatever that costs. It
// returns the executed plan, which is nil only if planning failed.
func (c *Collector) Collect(ctx context.Context) (*Plan, error) {
	plan, err := c.Plan(ctx)
	if err != nil {
		return nil, err
	}
	err = c.forEachZone(func(i int, z *zone) error {
		z.busy.Lock() // Blocks for at most passTimeout.
		defer z.busy.Unlock()
		return z.collect(ctx, plan.zones[i])
	})
	c.inspector.busy.Lock()
	defer c.inspector.busy.Unlock()
	inspectErr := c.inspectAllWindows(ctx, plan)
	return plan, errors.Join(err, plan.pinsErr, inspectErr)
}

// Plan is the work of one GC pass.
type Plan struct {
	// Windows is sorted by broker, with the daemon's own broker last, and then oldest first.
	Windows []Decision
	// zones is indexed like Collector.zones.
	zones []bucketPlan
	// pins are the stored pins. They are empty, and so retain the whole backup, if they were not read or pinsErr is set.
	pins     *catalog.PinHistory
	pinsErr  error
	retained Retained
}

// bucketPlan lists the deletions in one bucket.
type bucketPlan struct {
	// windows lists the directories of the expired windows.
	windows []string
	// objects lists the names of the claims of earlier incarnations, and of the obsolete pins objects.
	objects []string
	// err is set if the bucket could not be listed.
	err error
	// skipped is set for the archive in a pass that does not list it.
	skipped bool
}

// Plan lists all buckets and computes a pass without executing it. The reasons for the backup's windows are those of their last
// inspection. It fails if this daemon is or may be superseded.
func (c *Collector) Plan(ctx context.Context) (*Plan, error) { return c.plan(ctx, zonesAndArchive) }

func (c *Collector) plan(ctx context.Context, scope listScope) (*Plan, error) {
	c.planMu.Lock()
	defer c.planMu.Unlock()
	ownListings := c.listBuckets(ctx, c.own.id, scope)
	zonalListings := ownListings[:len(c.opts.Zones)]
	if err := checkNotSuperseded(zonalListings, c.own.incarnation, c.opts.Quorum); err != nil {
		return nil, err
	}

	plan := &Plan{zones: make([]bucketPlan, len(ownListings)), pins: &catalog.PinHistory{}}
	report := c.report()
	isLowestBroker := c.adoptBrokers(ctx, report.LiveBrokers)
	if isLowestBroker { // This directory belongs to no broker, so one daemon is responsible for it.
		plan.retained.Markers = []string{c.opts.ClusterID + "/pins"}
	}
	for _, id := range slices.Sorted(maps.Keys(c.adopted)) {
		// A decommissioned broker keeps its directory forever, but gets no new windows.
		if scope == zonesAndArchive || c.adopted[id].hasZonalWindows {
			c.planBroker(plan, c.adopted[id], c.listBuckets(ctx, id, scope))
		}
	}
	c.planBroker(plan, c.own, ownListings)
	c.planClaims(plan, ownListings)
	for _, z := range plan.zones[:len(c.opts.Zones)] {
		plan.retained.Unreachable = append(plan.retained.Unreachable, z.err != nil)
	}

	c.trackWindows(plan, report.Pins != nil)
	if report.Pins != nil || c.inspector.hasWindows() {
		c.planPins(ctx, plan)
	}
	c.inspector.markDue(plan.pins)
	return plan, nil
}

// trackWindows passes the plan's windows to the inspector. The caller must hold c.planMu.
func (c *Collector) trackWindows(plan *Plan, hasReport bool) {
	c.inspector.track(plan.Windows, func(broker int32) bool { return broker == c.own.id || c.adopted[broker] != nil })
	if c.opts.Archive == nil {
		c.inspector.completeListing(plan.Windows, hasReport, nil)
		return
	}
	archive := plan.zones[len(c.opts.Zones)]
	if !archive.skipped {
		c.inspector.completeListing(plan.Windows, hasReport, archive.err)
	}
}

// planClaims plans the deletion of the claims of this broker's earlier incarnations. Only the latest claim is needed.
func (c *Collector) planClaims(plan *Plan, listings []listing) {
	for i, l := range listings {
		for _, number := range slices.Sorted(maps.Keys(l.claims)) {
			if number < c.own.incarnation {
				name := incarnation.ClaimName(c.opts.ClusterID, c.own.id, number)
				plan.zones[i].objects = append(plan.zones[i].objects, name)
			}
		}
	}
}

// planBroker adds a broker's windows to the plan.
func (c *Collector) planBroker(plan *Plan, broker *brokerState, listings []listing) {
	// zonesOf has the ascending indexes of the buckets that contain each window.
	zonesOf := map[Window][]int{}
	broker.hasZonalWindows = slices.ContainsFunc(listings[:len(c.opts.Zones)], func(l listing) bool {
		return len(l.windows) > 0 || l.err != nil
	})
	for i, l := range listings {
		if plan.zones[i].err == nil {
			plan.zones[i].err = l.err
		}
		plan.zones[i].skipped = l.skipped
		for _, w := range l.windows {
			zonesOf[w] = append(zonesOf[w], i)
		}
	}
	plan.retained.Markers = append(plan.retained.Markers, frame.Dir(c.opts.ClusterID, broker.id)+"/epochs")

	state := State{
		Now:         c.opts.Clock.Now(),
		Started:     broker.started,
		Incarnation: broker.incarnation,
		MinAge:      min(c.opts.Retention, minWindowAge),
		MaxOpenTime: c.opts.MaxOpenTime,
	}
	for _, d := range Decide(state, slices.Collect(maps.Keys(zonesOf))) {
		d.Broker = broker.id
		d.Dir = frame.WindowDir(c.opts.ClusterID, broker.id, d.Incarnation, d.Time)
		c.planWindow(plan, d, zonesOf[d.Window])
	}
}

// planWindow adds a decision to the plan. zoneIndexes are the ascending indexes of the buckets that contain the window.
func (c *Collector) planWindow(plan *Plan, d Decision, zoneIndexes []int) {
	isInZonalBucket := !c.isArchive(zoneIndexes[0])
	if !isInZonalBucket { // The window was old when it was archived, whatever this daemon's clock and uptime are.
		d.Closed = true
		d.IsOld = true
		d.Reason = notInspected
	}
	if d.Expired {
		for _, i := range zoneIndexes {
			plan.zones[i].windows = append(plan.zones[i].windows, d.Dir)
		}
	} else {
		d.apply(c.inspector.get(d.Dir))
	}
	if !d.IsRelayed() && d.Closed && isInZonalBucket {
		plan.retained.Windows = append(plan.retained.Windows, d.Dir)
	}
	plan.Windows = append(plan.Windows, d)
}
