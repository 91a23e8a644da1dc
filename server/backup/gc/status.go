package gc

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Status describes a Collector's health.
type Status struct {
	Retention time.Duration
	// HaltErr is non-nil while GC is halted in all buckets.
	HaltErr error
	// Zones lists the zonal buckets, followed by the archive if one is configured.
	Zones []ZoneStatus
	// Lag is how long the most overdue work on a window of the backup has been due.
	Lag time.Duration
	// Windows counts the windows of the backup that this daemon collects. See MaxWindows.
	Windows int
	// WindowErr is non-nil while the retention pins cannot be stored or read, or a window cannot be summarized, rewritten or
	// deleted.
	WindowErr error
}

// ZoneStatus holds the GC results for one bucket.
type ZoneStatus struct {
	Name string
	// Deleted counts the objects that were deleted since the daemon started.
	Deleted uint64
	// FailedDeletes counts the delete requests that have failed since the daemon started.
	FailedDeletes uint64
	// LastSuccess is the time of the last complete pass, or zero.
	LastSuccess time.Time
	// Err is the error of the last pass.
	Err error
}

// Status returns the current status without I/O.
func (c *Collector) Status() Status {
	s := c.snapshot.Load()
	status := Status{
		Retention: c.opts.Retention,
		HaltErr:   s.haltErr,
		Lag:       s.lag(c.opts.Clock.Now()),
		Windows:   len(s.windows),
		WindowErr: cmp.Or(c.pins.WriteErr(), s.backupErr),
	}
	for _, b := range c.buckets {
		status.Zones = append(status.Zones, ZoneStatus{
			Name: b.Name, Deleted: b.Deleted(), FailedDeletes: b.Failures(), LastSuccess: s.lastSuccess[b], Err: s.bucketErrs[b],
		})
	}
	return status
}

func (c *Collector) registerMetrics(r prometheus.Registerer) {
	if r == nil {
		return
	}
	gauge := func(name, help string, labels prometheus.Labels, value func() float64) {
		opts := prometheus.GaugeOpts{Name: "walbridge_gc_" + name, Help: help, ConstLabels: labels}
		r.MustRegister(prometheus.NewGaugeFunc(opts, value))
	}
	counter := func(name, help string, labels prometheus.Labels, value func() uint64) {
		opts := prometheus.CounterOpts{Name: "walbridge_gc_" + name, Help: help, ConstLabels: labels}
		r.MustRegister(prometheus.NewCounterFunc(opts, func() float64 { return float64(value()) }))
	}
	gauge("halted", "1 if GC is halted: a newer incarnation exists, or too few buckets are reachable to rule that out.",
		nil, func() float64 { return oneIfFailed(c.Status().HaltErr) })
	gauge("backup_failing", "1 if the backup's objects cannot be summarized, rewritten or deleted.",
		nil, func() float64 { return oneIfFailed(c.Status().WindowErr) })
	gauge("lag_seconds", "How long the most overdue deletion, archiving or other work on the backup has been due.",
		nil, func() float64 { return c.Status().Lag.Seconds() })
	const storedHelp = "Bytes of uploaded data in closed time windows, without replicas, by tier: zonal or archive."
	gauge("stored_bytes", storedHelp, prometheus.Labels{"tier": "zonal"},
		func() float64 { return float64(c.snapshot.Load().zonalBytes) })
	gauge("stored_bytes", storedHelp, prometheus.Labels{"tier": "archive"},
		func() float64 { return float64(c.snapshot.Load().archivedBytes) })
	for _, b := range c.buckets {
		labels := prometheus.Labels{"zone": b.Name}
		counter("failed_deletes_total", "Delete requests of GC that the bucket failed.", labels, b.Failures)
	}
}

func oneIfFailed(err error) float64 {
	if err != nil {
		return 1
	}
	return 0
}
