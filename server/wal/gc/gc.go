// Package gc deletes objects whose retention has expired, and summarizes, compacts and archives RF=1 data.
//
// GC operates on one-minute windows. Each pass lists the buckets, calls [Decide], and deletes the expired windows of
// replicated data from each bucket independently, without reading them. For an RF=1 window, it compares the summary
// with the retention pins (ADR 33). It persists no other state and fails closed: data is retained whenever its kind,
// its content, its pins or the daemon's right to delete is unknown.
package gc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

// Interval is the time between GC passes.
const Interval = time.Minute

// archiveEvery is the number of GC passes per archive listing. Archived data lives for days, and listings are billed.
const archiveEvery = 60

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
	// Archive receives data that is pinned beyond Retention. By default such data stays in the zonal buckets.
	Archive *backends.Zone
	// Store reads Zones and Archive as one bucket, and Compactor rewrites their windows.
	Store     catalog.Store
	Compactor Compactor
	// Quorum is the number of buckets required for an incarnation claim.
	Quorum int
	// Clock and Incarnations are those with which the running daemon names its objects.
	Clock        incarnation.Clock
	Incarnations map[uint32]incarnation.Kind
	// Retention and MaxOpenTime are documented in State.
	Retention, MaxOpenTime time.Duration
	// Report returns the agent's last report, which each pass stores as the broker's pins. Without one, only the pins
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
	// Windows lists the directories of RF=1 data that are closed to writes, and Markers those of fence markers and pins.
	Windows, Markers []string
	// Unreachable is indexed like Options.Zones.
	Unreachable []bool
}

// Report is the agent's view of the cluster. The zero value means that it is unknown.
type Report struct {
	Pins *framev1.PinSet
	// LiveBrokers lists the unfenced brokers. The daemon of the lowest one also collects the data of the brokers
	// that are not live.
	LiveBrokers []int32
}

// Collector garbage-collects the objects of one broker, and of those that are gone. It is safe for concurrent use.
type Collector struct {
	opts Options
	// zones is Options.Zones, followed by the archive if one is configured.
	zones     []*zone
	inspector inspector

	planMu  sync.Mutex // guards own and adopted
	own     *brokerState
	adopted map[int32]*brokerState

	mu sync.Mutex
	// haltErr and windowErr are the errors of the last planning and inspection.
	haltErr, windowErr error
	// oldest is the oldest window of the last complete plan.
	oldest time.Time
}

// brokerState is the part of a broker's State that is kept between passes.
type brokerState struct {
	id            int32
	started       time.Time
	incarnations  []uint32
	kinds         map[uint32]incarnation.Kind
	pastRetention map[uint32]time.Time
}

func newBrokerState(id int32, started time.Time, own map[uint32]incarnation.Kind) *brokerState {
	kinds := map[uint32]incarnation.Kind{}
	maps.Copy(kinds, own) // Some backends briefly list a new claim with length 0.
	return &brokerState{id, started, slices.Collect(maps.Keys(own)), kinds, map[uint32]time.Time{}}
}

// New returns a Collector. Call Run to start it.
func New(opts Options) *Collector {
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	c := &Collector{
		opts: opts, inspector: inspector{windows: map[string]inspection{}},
		own: newBrokerState(opts.BrokerID, opts.Clock.Started(), opts.Incarnations),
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

// Run starts a pass immediately and then every Interval until ctx is canceled. A slow bucket does not delay deletes of
// replicated data in the others.
func (c *Collector) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	startUnlessBusy := func(busy *sync.Mutex, work func()) {
		if busy.TryLock() {
			wg.Go(func() {
				defer busy.Unlock()
				work()
			})
		}
	}
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	for n := 0; ; n++ {
		plan, err := c.plan(ctx, n%archiveEvery == 0)
		c.setError(ctx, &c.haltErr, err, "GC resumed", func() {
			c.opts.Logger.Warn("GC is halted; expired objects are not being deleted", "err", err)
		})
		if err == nil {
			if c.opts.OnRetained != nil {
				c.opts.OnRetained(plan.retained)
			}
			for i, z := range c.zones {
				if !plan.zones[i].skipped {
					startUnlessBusy(&z.busy, func() { _ = z.collect(ctx, plan.zones[i]) }) // Reported by Status.
				}
			}
			startUnlessBusy(&c.inspector.busy, func() {
				_ = c.inspectWindows(ctx, plan, false) // It omits the windows that are backing off.
				err := cmp.Or(plan.pinsErr, c.inspector.totals().err)
				c.setError(ctx, &c.windowErr, err, "GC of RF=1 data resumed", func() {
					c.opts.Logger.Warn("GC of RF=1 data failed; it is retained", "err", err)
				})
			})
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// setError records an error or its absence, and logs state changes.
func (c *Collector) setError(ctx context.Context, last *error, err error, resumed string, warn func()) {
	if ctx.Err() != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil && *last != nil:
		c.opts.Logger.Info(resumed)
	case err != nil && (*last == nil || errors.Is(err, ErrSuperseded) != errors.Is(*last, ErrSuperseded)):
		warn()
	}
	*last = err
}

// Collect runs one pass that inspects every window, and returns the executed plan. The plan is nil only if planning
// failed.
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
	return plan, errors.Join(err, plan.pinsErr, c.inspectWindows(ctx, plan, true))
}

// Plan is the work of one GC pass.
type Plan struct {
	// Windows is sorted by broker, with the daemon's own last, and then oldest first.
	Windows  []Decision
	zones    []bucketPlan
	pins     *catalog.Pins
	pinsErr  error
	retained Retained
}

// bucketPlan lists the deletions in one bucket.
type bucketPlan struct {
	windows []string // directories
	claims  []string // of incarnations without remaining data
	err     error    // listing error
	skipped bool     // not listed in this pass
}

// Plan lists all buckets and computes a pass without executing it. The reasons for RF=1 windows are those of their last
// inspection. It fails if this daemon is or may be superseded.
func (c *Collector) Plan(ctx context.Context) (*Plan, error) { return c.plan(ctx, true) }

func (c *Collector) plan(ctx context.Context, archive bool) (*Plan, error) {
	c.planMu.Lock()
	defer c.planMu.Unlock()
	listings := c.listBuckets(ctx, c.own.id, archive)
	if err := checkNotSuperseded(listings[:len(c.opts.Zones)], c.own.incarnations, c.opts.Quorum); err != nil {
		return nil, err
	}
	plan := &Plan{zones: make([]bucketPlan, len(listings)), pins: &catalog.Pins{}}
	report := c.opts.Report()
	if c.adoptBrokers(ctx, report.LiveBrokers) {
		plan.retained.Markers = []string{c.opts.ClusterID + "/partitions", c.opts.ClusterID + "/pins"}
	}
	for _, id := range slices.Sorted(maps.Keys(c.adopted)) {
		c.planBroker(ctx, plan, c.adopted[id], c.listBuckets(ctx, id, archive))
	}
	c.planBroker(ctx, plan, c.own, listings)
	// Writes of an earlier incarnation may still be in flight, so keep its claim for one retention period.
	if c.opts.Clock.Now().Sub(c.own.started) > c.opts.Retention+c.opts.MaxOpenTime {
		for i, l := range listings {
			for _, n := range unusedClaims(l, listings, slices.Min(c.own.incarnations)) {
				plan.zones[i].claims = append(plan.zones[i].claims, incarnation.ClaimName(c.opts.ClusterID, c.own.id, n))
			}
		}
	}
	for _, z := range plan.zones[:len(c.opts.Zones)] {
		plan.retained.Unreachable = append(plan.retained.Unreachable, z.err != nil)
	}
	isUnreplicated := func(d Decision) bool { return d.Kind == incarnation.Unreplicated && d.PastRetention }
	if report.Pins != nil || slices.ContainsFunc(plan.Windows, isUnreplicated) {
		if plan.pins, plan.pinsErr = c.syncPins(ctx, report.Pins); plan.pinsErr != nil {
			plan.pins = &catalog.Pins{}
		}
	}
	c.recordPlan(plan)
	return plan, nil
}

// syncPins stores the reported pins, if any, and returns the stored pins of all brokers. GC acts only on stored pins,
// so that a recovery can distinguish expired records from lost ones.
func (c *Collector) syncPins(ctx context.Context, report *framev1.PinSet) (*catalog.Pins, error) {
	ctx, cancel := context.WithTimeout(ctx, claimsTimeout)
	defer cancel()
	pins, err := catalog.ReadPins(ctx, c.opts.Store, c.opts.ClusterID)
	if err != nil || report == nil {
		return pins, err
	}
	if err := catalog.CheckPins(report); err != nil {
		return nil, fmt.Errorf("the agent's report is invalid: %w", err)
	}
	name, content, obsolete := pins.Update(c.opts.BrokerID, report)
	if name == "" {
		return pins, nil
	}
	if err := backends.Write(ctx, c.opts.Store, name, content); err != nil {
		return nil, fmt.Errorf("store retention pins: %w", err)
	}
	_, _ = c.opts.Store.Delete(ctx, obsolete) // The next update retries.
	return catalog.ReadPins(ctx, c.opts.Store, c.opts.ClusterID)
}

// planBroker adds a broker's windows to the plan.
func (c *Collector) planBroker(ctx context.Context, plan *Plan, b *brokerState, listings []listing) {
	c.resolveKinds(ctx, b, listings)
	buckets := map[Window][]int{}
	for i, l := range listings {
		plan.zones[i].err, plan.zones[i].skipped = cmp.Or(plan.zones[i].err, l.err), l.skipped
		for _, w := range l.windows {
			buckets[w] = append(buckets[w], i)
		}
	}
	plan.retained.Markers = append(plan.retained.Markers, frame.Dir(c.opts.ClusterID, b.id)+"/epochs")
	for _, d := range Decide(State{
		Now: c.opts.Clock.Now(), Started: b.started, Incarnations: b.incarnations, Retention: c.opts.Retention,
		MaxOpenTime: c.opts.MaxOpenTime, Kinds: b.kinds, PastRetention: b.pastRetention,
	}, slices.Collect(maps.Keys(buckets))) {
		d.Broker, d.Dir = b.id, frame.WindowDir(c.opts.ClusterID, b.id, d.Incarnation, d.Time)
		if d.PastRetention {
			b.pastRetention[d.Incarnation] = d.Time
		}
		last := c.inspector.get(d.Dir)
		if d.Expired {
			for _, i := range buckets[d.Window] {
				plan.zones[i].windows = append(plan.zones[i].windows, d.Dir)
			}
		} else if !last.expired { // Otherwise a late write has recreated the window.
			d.apply(last)
		}
		if d.Kind == incarnation.Unreplicated && d.Closed && buckets[d.Window][0] < len(c.opts.Zones) {
			plan.retained.Windows = append(plan.retained.Windows, d.Dir)
		}
		plan.Windows = append(plan.Windows, d)
	}
}
