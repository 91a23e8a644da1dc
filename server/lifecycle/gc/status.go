package gc

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Status is how a Sweeper is.
type Status struct {
	Retention time.Duration
	// HaltErr is why nothing is deleted anywhere, nil if it is.
	HaltErr error
	// Zones has the archive last, if there is one.
	Zones   []ZoneStatus
	Archive ArchiveStatus
}

// ArchiveStatus is how the archive is.
type ArchiveStatus struct {
	// PendingWindows is how many minutes of data it is to take that are only in the zones.
	PendingWindows int
	// Err is why it did not take some the last time.
	Err error
}

// ZoneStatus is how the sweeps of a zone went.
type ZoneStatus struct {
	Name string
	// Deleted is how many objects were deleted since the start.
	Deleted uint64
	// LastSuccess is when all that was due had been deleted last, zero if never.
	LastSuccess time.Time
	// Err is what went wrong since.
	Err error
}

// Status returns how the sweeps went.
func (s *Collector) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := Status{Retention: s.opts.Retention, HaltErr: s.problem, Archive: s.archive.status()}
	for _, z := range s.zones {
		st.Zones = append(st.Zones, z.Status())
	}
	return st
}

// Status returns how the sweeps of the zone went.
func (z *zone) Status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.status
}

func (z *zone) deleted(n int) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Deleted += uint64(n)
}

// swept notes how a sweep ended, unless it was stopped.
func (z *zone) swept(ctx context.Context, err error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	if z.status.Err = err; err == nil {
		z.status.LastSuccess = time.Now()
	}
}

// register registers the metrics.
func (s *Collector) register(r prometheus.Registerer) {
	if r == nil {
		return
	}
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "walbridge_gc_halted",
		Help: "1 if GC is halted: a newer incarnation exists, or too few buckets are reachable to rule that out.",
	}, func() float64 {
		if s.Status().HaltErr != nil {
			return 1
		}
		return 0
	}), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "walbridge_gc_archive_pending_windows",
		Help: "One-minute time windows that are due but not archived yet.",
	}, func() float64 { return float64(s.archive.status().PendingWindows) }))
	for _, z := range s.zones {
		labels := prometheus.Labels{"zone": z.Name}
		r.MustRegister(
			prometheus.NewCounterFunc(prometheus.CounterOpts{
				Name: "walbridge_gc_deleted_objects_total", ConstLabels: labels,
				Help: "Expired objects deleted from the bucket.",
			}, func() float64 { return float64(z.Status().Deleted) }),
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "walbridge_gc_last_success_timestamp_seconds", ConstLabels: labels,
				Help: "Unix time of the bucket's last successful GC pass, or 0.",
			}, func() float64 {
				if t := z.Status().LastSuccess; !t.IsZero() {
					return float64(t.UnixMilli()) / 1000
				}
				return 0
			}),
		)
	}
}
