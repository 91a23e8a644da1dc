package gc

import (
	"cmp"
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
	Zones []ZoneStatus
	// Lag is how long the most overdue work on a window of the backup has been due.
	Lag time.Duration
	// Windows counts the windows of the backup that this daemon collects. See MaxWindows.
	Windows int
	// WindowErr is non-nil while the retention pins cannot be stored or read, or a window cannot be summarized, compacted or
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
	totals := c.inspector.totals()
	c.mu.Lock()
	defer c.mu.Unlock()
	status := Status{
		Retention: c.opts.Retention,
		HaltErr:   c.haltErr,
		Lag:       totals.lag,
		Windows:   totals.windows,
		WindowErr: cmp.Or(c.pinsErr, c.windowErr),
	}
	for _, z := range c.zones {
		status.Zones = append(status.Zones, z.Status())
	}
	return status
}

// totals aggregates the last inspections of all windows.
type totals struct {
	zonalBytes, archivedBytes int64
	// lag and windows are as in Status.
	lag     time.Duration
	windows int
	// err is the error of any window, or of the archive's listing.
	err error
}

func (n *inspector) totals() totals {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.now()
	sum := totals{windows: len(n.windows), err: n.listErr}
	hasFailures := false
	for id, w := range n.windows {
		sum.zonalBytes += w.last.zonalBytes
		sum.archivedBytes += w.last.archivedBytes
		sum.lag = max(sum.lag, w.lag(now))
		if w.failures > 0 {
			sum.err = cmp.Or(sum.err, n.errs[id])
			hasFailures = true
		}
	}
	if hasFailures {
		sum.err = cmp.Or(sum.err, errInspection)
	}
	return sum
}

func (z *zone) Status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.status
}

// recordDelete counts the result of one delete request, which may have succeeded partly.
func (z *zone) recordDelete(deleted int, err error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.status.Deleted += uint64(deleted)
	if err != nil {
		z.status.FailedDeletes++
	}
}

// recordPass records the result of a pass unless it was canceled.
func (z *zone) recordPass(ctx context.Context, err error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	z.status.Err = err
	if err == nil {
		z.status.LastSuccess = time.Now()
	}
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
	gauge("backup_failing", "1 if the backup's objects cannot be summarized, compacted or deleted.",
		nil, func() float64 { return oneIfFailed(c.Status().WindowErr) })
	gauge("lag_seconds", "How long the most overdue deletion, archiving or other work on the backup has been due.",
		nil, func() float64 { return c.Status().Lag.Seconds() })
	const storedHelp = "Bytes of uploaded data in closed time windows, without replicas, by tier: zonal or archive."
	gauge("stored_bytes", storedHelp, prometheus.Labels{"tier": "zonal"},
		func() float64 { return float64(c.inspector.totals().zonalBytes) })
	gauge("stored_bytes", storedHelp, prometheus.Labels{"tier": "archive"},
		func() float64 { return float64(c.inspector.totals().archivedBytes) })
	for _, z := range c.zones {
		labels := prometheus.Labels{"zone": z.Name}
		counter("failed_deletes_total", "Delete requests of GC that the bucket failed.", labels,
			func() uint64 { return z.Status().FailedDeletes })
	}
}

func oneIfFailed(err error) float64 {
	if err != nil {
		return 1
	}
	return 0
}
