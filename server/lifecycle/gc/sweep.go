// Package gc deletes what was stored once it has had its time. It goes by whole minutes, the directories that objects lie
// in, and so needs to read none of them. With a minute go the objects that were opened ahead and never used, and those that
// nobody was told of.
//
//	decide.go  what may go or belongs into the archive, and why; pure
//	look.go    what there is in the zones, and whose daemon this is
//	zone.go    deletes in one zone
//	archive.go has the archive take what stays for long
//
// It keeps no record: what a sweep could not delete is found by the next one.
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

// Interval is the time from one sweep to the next.
const Interval = time.Minute

// Options say what a Sweeper sweeps. All are required, but for those that name a default.
type Options struct {
	ClusterID string
	BrokerID  int32
	// Zones are the stores. Each is swept by itself, since followers' batches are in one of them only.
	Zones []backends.Zone
	// Archive gets what stays for longer than the retention. Default: there is none, and the zones keep it.
	Archive *Archive
	// Quorum is how many zones have a daemon's claim of its incarnation.
	Quorum int
	// Clock is what the daemon's objects are named by, and Own are its incarnations.
	Clock        incarnation.Clock
	Incarnations map[uint32]incarnation.Kind
	// Retention and OpenFor are as in Facts.
	Retention, MaxOpenTime time.Duration
	// Pins returns what the broker's agent has said, nil if it has said nothing.
	Pins func() *RetentionPins
	// Stays, if set, is called after each look at the zones, with the directories of data of single replicas that stays and to which no
	// daemon writes any more, and with the zones that did not answer.
	OnRetained func(minutes []string, away []bool)
	// DeletesPerSecond bounds how fast a zone is asked to delete. Default 2000, some ten times what a busy broker stores.
	DeletesPerSecond float64
	// Logger gets what goes wrong. Default: nothing is logged.
	Logger *slog.Logger
	// Registerer gets the walbridge_gc_* metrics. Default: none.
	Registerer prometheus.Registerer
}

// Collector deletes what the daemons of one broker stored.
type Collector struct {
	opts Options
	// zones are those of the options, and the archive if there is one.
	zones   []*zone
	archive archiving

	planning sync.Mutex // held by Plan
	// kinds and old are as in Facts.
	kinds map[uint32]incarnation.Kind
	old   map[uint32]time.Time

	mu      sync.Mutex
	problem error // why nothing is deleted
}

// New returns a Sweeper that works when Run is called.
func New(opts Options) *Collector {
	opts.DeletesPerSecond = cmp.Or(opts.DeletesPerSecond, 2000)
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	s := &Collector{opts: opts, archive: archiving{stored: map[Window]bool{}, failed: map[Window]failure{}}, kinds: map[uint32]incarnation.Kind{}, old: map[uint32]time.Time{}}
	maps.Copy(s.kinds, opts.Incarnations) // Their claims are so new that some stores do not know their lengths yet.
	for _, z := range opts.Zones {
		s.zones = append(s.zones, newZone(z, opts.DeletesPerSecond))
	}
	if opts.Archive != nil {
		s.zones = append(s.zones, newZone(opts.Archive.Zone, opts.DeletesPerSecond))
	}
	s.register(opts.Registerer)
	return s
}

// Run sweeps at once and then every Interval, until ctx ends. A zone that takes longer does not hold up the others.
func (s *Collector) Run(ctx context.Context) {
	var sweeping sync.WaitGroup
	defer sweeping.Wait()
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	for n := 0; ; n++ {
		plan, err := s.plan(ctx, n%archiveEvery == 0)
		s.note(ctx, err)
		if err == nil && s.opts.OnRetained != nil {
			s.opts.OnRetained(s.stays(plan))
		}
		for i, z := range s.zones {
			if err == nil && !plan.zones[i].later && z.busy.TryLock() {
				sweeping.Go(func() {
					defer z.busy.Unlock()
					_ = s.sweep(ctx, z, plan.zones[i]) // The zone's status has it.
				})
			}
		}
		if err == nil && s.archive.busy.TryLock() {
			sweeping.Go(func() {
				defer s.archive.busy.Unlock()
				_ = s.fill(ctx, plan) // The archive's status has it.
			})
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// stays returns what Options.Stays is called with.
func (s *Collector) stays(plan *Plan) (minutes []string, away []bool) {
	going := map[Window]bool{}
	for _, z := range plan.zones[:len(s.opts.Zones)] {
		away = append(away, z.err != nil)
		for _, m := range z.minutes {
			going[m] = true
		}
	}
	now := s.opts.Clock.Now()
	for _, v := range plan.Windows {
		closed := v.end()
		if s.opts.Incarnations[v.Incarnation] == "" { // Another process may still have been at it when this one started.
			closed = s.opts.Clock.Started()
		}
		if v.Kind == incarnation.Unreplicated && plan.inZones[v.Window] && !going[v.Window] && now.Sub(closed) >= s.opts.MaxOpenTime {
			minutes = append(minutes, s.dir(v.Window))
		}
	}
	return minutes, away
}

// Collect sweeps once, and returns what it did when that is done.
func (s *Collector) Collect(ctx context.Context) (*Plan, error) {
	plan, err := s.Plan(ctx)
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(s.zones))
	var sweeping sync.WaitGroup
	for i, z := range s.zones {
		sweeping.Go(func() {
			z.busy.Lock() // For sweepTimeout at most.
			defer z.busy.Unlock()
			errs[i] = s.sweep(ctx, z, plan.zones[i])
		})
	}
	sweeping.Wait()
	s.archive.busy.Lock()
	defer s.archive.busy.Unlock()
	return plan, errors.Join(append(errs, s.fill(ctx, plan))...)
}

// note keeps why nothing can be deleted, and logs it when that begins and ends.
func (s *Collector) note(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if (err == nil) != (s.problem == nil) || errors.Is(err, ErrSuperseded) != errors.Is(s.problem, ErrSuperseded) {
		if err != nil {
			s.opts.Logger.Warn("GC is halted; expired objects are not being deleted", "err", err)
		} else {
			s.opts.Logger.Info("GC resumed")
		}
	}
	s.problem = err
}

// Plan says what may go of all that the zones hold.
type Plan struct {
	// Windows are in their order.
	Windows []Decision
	zones   []due
	// archive are those that the zones have and the archive is to get.
	archive map[Window]bool
	// inZones are those that a zone has, and not only the archive.
	inZones map[Window]bool
}

// due is what may go in one zone.
type due struct {
	minutes []Window
	claims  []uint32 // of starts of which nothing else is left
	err     error    // why the zone could not be looked at
	later   bool     // it was not looked at now
}

// Plan looks at the zones and the archive, and decides. It fails if this daemon must not delete, or cannot know.
func (s *Collector) Plan(ctx context.Context) (*Plan, error) { return s.plan(ctx, true) }

func (s *Collector) plan(ctx context.Context, archive bool) (*Plan, error) {
	s.planning.Lock()
	defer s.planning.Unlock()
	looks, own := s.look(ctx, archive), slices.Collect(maps.Keys(s.opts.Incarnations))
	zones := looks[:len(s.opts.Zones)]
	if err := rightful(zones, own, s.opts.Quorum); err != nil {
		return nil, err
	}
	minutes := map[Window]Decision{}
	for _, l := range looks {
		for _, m := range l.minutes {
			minutes[m] = Decision{}
		}
	}
	learning, cancel := context.WithTimeout(ctx, claimsTimeout)
	defer cancel()
	s.learn(learning, zones, maps.Keys(minutes)) // The next time it goes on with what is left.
	now := s.opts.Clock.Now()
	plan := &Plan{zones: make([]due, len(looks)), archive: map[Window]bool{}, inZones: map[Window]bool{}, Windows: Decide(State{
		Now: now, Started: s.opts.Clock.Started(), Incarnations: own, Retention: s.opts.Retention, MaxOpenTime: s.opts.MaxOpenTime,
		Kinds: s.kinds, Pins: s.opts.Pins(), PastRetention: s.old,
	}, slices.Collect(maps.Keys(minutes)))}
	for _, v := range plan.Windows {
		minutes[v.Window] = v
		if v.PastRetention {
			s.old[v.Incarnation] = v.Time
		}
	}
	s.archive.forget(zones)
	// What an earlier start asked for may land late, so its claim stays for a while.
	settled := now.Sub(s.opts.Clock.Started()) > s.opts.Retention+s.opts.MaxOpenTime
	for i, l := range looks {
		plan.zones[i].err, plan.zones[i].later = l.err, l.later
		for _, m := range l.minutes {
			plan.inZones[m] = plan.inZones[m] || i < len(zones)
			switch {
			case minutes[m].Expired || i < len(zones) && s.archive.has(m):
				plan.zones[i].minutes = append(plan.zones[i].minutes, m)
			case minutes[m].Archive && i < len(zones) && s.opts.Archive != nil:
				plan.archive[m] = true
			}
		}
		if settled {
			plan.zones[i].claims = spent(l, looks, slices.Min(own))
		}
	}
	return plan, nil
}
