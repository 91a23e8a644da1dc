// Package gc deletes objects whose retention has expired, and moves pinned RF=1 data to the archive.
//
// GC operates on one-minute windows and deletes objects without reading them, including unused pre-warmed objects and
// unacknowledged writes. Each pass lists the buckets, calls [Decide], and deletes from each bucket independently. It
// persists no state and fails closed: data is retained whenever its kind, its pins or the daemon's right to delete is
// unknown.
package gc

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/incarnation"
)

// Interval is the time between GC passes.
const Interval = time.Minute

// RelayedRetention is the minimum lifetime of the relay's objects. Followers read them within seconds.
const RelayedRetention = time.Minute

// Options configures a Collector. Fields without a default are required.
type Options struct {
	ClusterID string
	BrokerID  int32
	// Zones are collected independently, because relayed batches exist in only one bucket.
	Zones []backends.Zone
	// Archive receives data that is pinned beyond Retention. By default such data stays in the zonal buckets.
	Archive *Archive
	// Quorum is the number of buckets required for an incarnation claim.
	Quorum int
	// Clock and Incarnations are those with which the running daemon names its objects.
	Clock        incarnation.Clock
	Incarnations map[uint32]incarnation.Kind
	// Retention and MaxOpenTime are documented in State.
	Retention, MaxOpenTime time.Duration
	// Pins returns the agent's retention pins, or nil if they are unknown.
	Pins func() *RetentionPins
	// OnRetained, if set, is called in each pass of Run with the directories of the retained RF=1 windows that are
	// closed to writes. unreachable is indexed like Zones.
	OnRetained func(windows []string, unreachable []bool)
	// DeletesPerSecond limits object deletions per bucket. Default 2000, about ten times a busy broker's write rate.
	DeletesPerSecond float64
	// Logger defaults to discarding all output.
	Logger *slog.Logger
	// Registerer registers the walbridge_gc_* metrics. Default: none.
	Registerer prometheus.Registerer
}

// Collector garbage-collects the objects of one broker. It is safe for concurrent use.
type Collector struct {
	opts Options
	// zones is Options.Zones, followed by the archive if one is configured.
	zones   []*zone
	archive archiveState

	planMu        sync.Mutex // guards kinds and pastRetention; see State
	kinds         map[uint32]incarnation.Kind
	pastRetention map[uint32]time.Time

	mu      sync.Mutex
	haltErr error
}

// New returns a Collector. Call Run to start it.
func New(opts Options) *Collector {
	opts.DeletesPerSecond = cmp.Or(opts.DeletesPerSecond, 2000)
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	c := &Collector{
		opts: opts, archive: archiveState{archived: map[Window]bool{}, failed: map[Window]failure{}},
		kinds: map[uint32]incarnation.Kind{}, pastRetention: map[uint32]time.Time{},
	}
	maps.Copy(c.kinds, opts.Incarnations) // Some backends briefly list a new claim with length 0.
	for _, z := range opts.Zones {
		c.zones = append(c.zones, newZone(z, opts.DeletesPerSecond))
	}
	if opts.Archive != nil {
		c.zones = append(c.zones, newZone(opts.Archive.Zone, opts.DeletesPerSecond))
	}
	c.registerMetrics(opts.Registerer)
	return c
}

// Run starts a pass immediately and then every Interval until ctx is canceled. A slow bucket does not delay deletes in
// the others.
func (c *Collector) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	for n := 0; ; n++ {
		plan, err := c.plan(ctx, n%archiveEvery == 0)
		c.setHaltError(ctx, err)
		if err == nil && c.opts.OnRetained != nil {
			c.opts.OnRetained(c.retainedWindows(plan))
		}
		for i, z := range c.zones {
			if err == nil && !plan.zones[i].skipped && z.busy.TryLock() {
				wg.Go(func() {
					defer z.busy.Unlock()
					_ = c.collectBucket(ctx, z, plan.zones[i]) // Reported by Status.
				})
			}
		}
		if err == nil && c.archive.busy.TryLock() {
			wg.Go(func() {
				defer c.archive.busy.Unlock()
				_ = c.archiveWindows(ctx, plan) // Reported by Status.
			})
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// retainedWindows returns the arguments of Options.OnRetained.
func (c *Collector) retainedWindows(plan *Plan) (windows []string, unreachable []bool) {
	deleting := map[Window]bool{}
	for _, z := range plan.zones[:len(c.opts.Zones)] {
		unreachable = append(unreachable, z.err != nil)
		for _, w := range z.windows {
			deleting[w] = true
		}
	}
	now := c.opts.Clock.Now()
	for _, d := range plan.Windows {
		closed := d.end()
		if c.opts.Incarnations[d.Incarnation] == "" { // The previous daemon may have overlapped with this one.
			closed = c.opts.Clock.Started()
		}
		if d.Kind == incarnation.Unreplicated && plan.inZones[d.Window] && !deleting[d.Window] &&
			now.Sub(closed) >= c.opts.MaxOpenTime {
			windows = append(windows, c.dir(d.Window))
		}
	}
	return windows, unreachable
}

// Collect runs one pass and returns the executed plan. The plan is nil only if planning failed.
func (c *Collector) Collect(ctx context.Context) (*Plan, error) {
	plan, err := c.Plan(ctx)
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(c.zones))
	var wg sync.WaitGroup
	for i, z := range c.zones {
		wg.Go(func() {
			z.busy.Lock() // Blocks for at most passTimeout.
			defer z.busy.Unlock()
			errs[i] = c.collectBucket(ctx, z, plan.zones[i])
		})
	}
	wg.Wait()
	c.archive.busy.Lock()
	defer c.archive.busy.Unlock()
	return plan, errors.Join(append(errs, c.archiveWindows(ctx, plan))...)
}

// setHaltError records the result of planning and logs state changes.
func (c *Collector) setHaltError(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if (err == nil) != (c.haltErr == nil) || errors.Is(err, ErrSuperseded) != errors.Is(c.haltErr, ErrSuperseded) {
		if err != nil {
			c.opts.Logger.Warn("GC is halted; expired objects are not being deleted", "err", err)
		} else {
			c.opts.Logger.Info("GC resumed")
		}
	}
	c.haltErr = err
}

// Plan is the work of one GC pass.
type Plan struct {
	// Windows is sorted oldest first.
	Windows []Decision
	zones   []bucketPlan
	// archive is the set of windows to archive.
	archive map[Window]bool
	// inZones is the set of windows that exist in a zonal bucket.
	inZones map[Window]bool
}

// bucketPlan lists the deletions in one bucket.
type bucketPlan struct {
	windows []Window
	claims  []uint32 // incarnations without remaining data
	err     error    // listing error
	skipped bool     // not listed in this pass
}

// Plan lists all buckets and computes a pass without executing it. It fails if this daemon is or may be superseded.
func (c *Collector) Plan(ctx context.Context) (*Plan, error) { return c.plan(ctx, true) }

func (c *Collector) plan(ctx context.Context, archive bool) (*Plan, error) {
	c.planMu.Lock()
	defer c.planMu.Unlock()
	listings, own := c.listBuckets(ctx, archive), slices.Collect(maps.Keys(c.opts.Incarnations))
	zones := listings[:len(c.opts.Zones)]
	if err := checkNotSuperseded(zones, own, c.opts.Quorum); err != nil {
		return nil, err
	}
	windows := map[Window]Decision{}
	for _, l := range listings {
		for _, w := range l.windows {
			windows[w] = Decision{}
		}
	}
	claimsCtx, cancel := context.WithTimeout(ctx, claimsTimeout)
	defer cancel()
	c.resolveKinds(claimsCtx, zones, maps.Keys(windows)) // After a timeout, the next pass continues.
	now := c.opts.Clock.Now()
	plan := &Plan{zones: make([]bucketPlan, len(listings)), archive: map[Window]bool{}, inZones: map[Window]bool{}}
	plan.Windows = Decide(State{
		Now: now, Started: c.opts.Clock.Started(), Incarnations: own, Retention: c.opts.Retention,
		MaxOpenTime: c.opts.MaxOpenTime, Kinds: c.kinds, Pins: c.opts.Pins(), PastRetention: c.pastRetention,
	}, slices.Collect(maps.Keys(windows)))
	for _, d := range plan.Windows {
		windows[d.Window] = d
		if d.PastRetention {
			c.pastRetention[d.Incarnation] = d.Time
		}
	}
	c.archive.prune(zones)
	// Writes of an earlier incarnation may still be in flight, so keep its claim for one retention period.
	settled := now.Sub(c.opts.Clock.Started()) > c.opts.Retention+c.opts.MaxOpenTime
	for i, l := range listings {
		plan.zones[i].err, plan.zones[i].skipped = l.err, l.skipped
		for _, w := range l.windows {
			plan.inZones[w] = plan.inZones[w] || i < len(zones)
			switch {
			case windows[w].Expired || i < len(zones) && c.archive.isArchived(w):
				plan.zones[i].windows = append(plan.zones[i].windows, w)
			case windows[w].Archive && i < len(zones) && c.opts.Archive != nil:
				plan.archive[w] = true
			}
		}
		if settled {
			plan.zones[i].claims = unusedClaims(l, listings, slices.Min(own))
		}
	}
	return plan, nil
}
