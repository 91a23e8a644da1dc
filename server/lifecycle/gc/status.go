package gc

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Status is a snapshot of a Collector's health.
type Status struct {
	Retention time.Duration
	// HaltErr is non-nil while GC is halted in all buckets.
	HaltErr error
	// Zones lists the zonal buckets, followed by the archive if one is configured.
	Zones   []ZoneStatus
	Archive ArchiveStatus
}

// ArchiveStatus describes the archive backlog.
type ArchiveStatus struct {
	// PendingWindows is the number of windows waiting to be archived.
	PendingWindows int
	// Err is the first error of the last archiving pass.
	Err error
}

// ZoneStatus holds the GC results for one bucket.
type ZoneStatus struct {
	Name string
	// Deleted counts the objects deleted since the daemon started.
	Deleted uint64
	// LastSuccess is the time of the last complete pass, or zero.
	LastSuccess time.Time
	// Err is the error of the last pass.
	Err error
}

// Status returns the current status without I/O.
func (c *Collector) Status() Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	st := Status{Retention: c.opts.Retention, HaltErr: c.haltErr, Archive: c.archive.status()}
	for _, z := range c.zones {
		st.Zones = append(st.Zones, z.Status())
	}
	return st
}

func (z *zone) Status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.status
}

func (z *zone) addDeleted(n int) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Deleted += uint64(n)
}

// recordPass records the result of a pass unless it was canceled.
func (z *zone) recordPass(ctx context.Context, err error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	if z.status.Err = err; err == nil {
		z.status.LastSuccess = time.Now()
	}
}

func (c *Collector) registerMetrics(r prometheus.Registerer) {
	if r == nil {
		return
	}
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "walbridge_gc_halted",
		Help: "1 if GC is halted: a newer incarnation exists, or too few buckets are reachable to rule that out.",
	}, func() float64 {
		if c.Status().HaltErr != nil {
			return 1
		}
		return 0
	}), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "walbridge_gc_archive_pending_windows",
		Help: "One-minute time windows that are due but not archived yet.",
	}, func() float64 { return float64(c.archive.status().PendingWindows) }))
	for _, z := range c.zones {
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
