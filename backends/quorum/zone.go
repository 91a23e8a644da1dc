package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/breaker"
)

// zone is one store and its health. Every call into the store is an op.
type zone struct {
	name    string
	bucket  backends.Bucket
	opts    *Options
	metrics *zoneMetrics
	breaker *breaker.Breaker
	// listings is a separate breaker, because failed listings do not imply failing writes. It limits how often a listing
	// waits for a zone whose previous listings failed or timed out.
	listings *breaker.Breaker
	// running counts the zone's goroutines, including stuck ones.
	running group
	// completeID is the last ID with which the bucket was found to be complete, or nil.
	completeID atomic.Pointer[string]
	// isUnsealed is set once a Seal has succeeded without this zone, and is never cleared. The zone then gets no reads and
	// no listings.
	isUnsealed atomic.Bool
	// hasFailedPermanently reports whether backends.IsPermanent holds for the failure of the latest operation.
	hasFailedPermanently atomic.Bool
	// lastThrottled is when the bucket last throttled a request, or nil.
	lastThrottled atomic.Pointer[time.Time]

	mu sync.Mutex
	// written is true once the zone has been written to. Until then, a successful read closes the breaker.
	written      bool
	lastActivity time.Time // when it last responded, failed, or was probed
	load         load
	// failedBytes is the size of the largest append that has failed since the zone was last healthy, up to maxProbeBytes.
	// A smaller write proves nothing: with a wrong MTU, for example, only large writes fail.
	failedBytes int64
}

// load counts a zone's operations in progress.
type load struct {
	ops            int   // operations in progress
	stragglers     int   // those whose callers have returned
	stragglerBytes int64 // bytes held by stragglers
	stuck          int   // operations that timed out and are still running
}

func newZone(z backends.Zone, opts *Options, m *metrics) *zone {
	zone := &zone{name: z.Name, bucket: z.Bucket, opts: opts}
	zone.breaker = breaker.New(breaker.Options{Threshold: opts.BreakerFailures, Backoff: opts.ProbeInterval, OnChange: zone.logChange})
	zone.listings = breaker.New(breaker.Options{Threshold: 3, Backoff: 10 * time.Second})
	zone.metrics = m.ofZone(zone)
	return zone
}

// Why an object is missing or incomplete in a zone.
const (
	reasonError          = "error"           // an operation failed
	reasonTimeout        = "timeout"         // an operation took too long
	reasonLag            = "lag"             // it was still busy with the previous frame
	reasonConflict       = "conflict"        // it has other content than this writer wrote
	reasonStragglerBytes = "straggler_bytes" // it holds MaxStragglerBytes for stragglers
	reasonBusy           = "busy"            // it has MaxOps operations in progress
	reasonBreaker        = "breaker"         // it is down
)

var reasons = []string{
	reasonError, reasonTimeout, reasonLag, reasonConflict, reasonStragglerBytes, reasonBusy, reasonBreaker,
}

var (
	errTimeout = errors.New("timeout")
	// errBusy is returned when MaxOps operations are in progress.
	errBusy = errors.New("too many operations in progress")
)

// reasonOf returns why err drops a zone from an object.
func reasonOf(err error) string {
	switch {
	case errors.Is(err, errTimeout):
		return reasonTimeout
	case errors.Is(err, errBusy):
		return reasonBusy
	case isObjectError(err):
		return reasonConflict
	}
	return reasonError
}

// objectErrors concern one object, and can come from a healthy zone.
var objectErrors = []error{
	backends.ErrExists, backends.ErrNotFound, backends.ErrRange, backends.ErrChecksum, backends.ErrName,
	backends.ErrClosed, backends.ErrTooLarge, backends.ErrTooMany,
}

// isObjectError reports whether err is such an error, which does not count against the zone.
func isObjectError(err error) bool {
	return slices.ContainsFunc(objectErrors, func(response error) bool { return errors.Is(err, response) })
}

// skipReason returns why the zone should not get n bytes to write, or "". Such a zone is used only if there is no quorum
// without it.
func (z *zone) skipReason(n int64) string {
	z.mu.Lock()
	defer z.mu.Unlock()
	switch {
	case z.breaker.State().IsBackingOff():
		return reasonBreaker
	case z.load.stragglerBytes+n > z.opts.MaxStragglerBytes:
		return reasonStragglerBytes
	case z.load.ops >= z.opts.MaxOps:
		return reasonBusy
	}
	return ""
}

// isDown reports whether the zone is down: it failed too often, and no write has succeeded since.
func (z *zone) isDown() bool { return z.breaker.State().IsOpen() }

// try reports whether the zone may be contacted: it is up, or its backoff has elapsed. In the second case, try
// restarts the backoff, so that only one caller contacts the zone.
func (z *zone) try() bool {
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.breaker.State().IsBackingOff() {
		return false
	}
	z.breaker.RestartBackoff(time.Now())
	return true
}

// isUnreachable reports whether the zone is down or, without Options.AwaitAll, has failed its recent listings. A
// read-only command has no other sign of an outage than failed listings.
func (z *zone) isUnreachable() bool {
	return z.isDown() || (!z.opts.AwaitAll && z.listings.State().IsBackingOff())
}

// listed records the result of a listing for which others waited.
func (z *zone) listed(err error) {
	if err == nil {
		z.listings.Reset()
	} else {
		z.listings.RecordFailure(err)
	}
}

func (z *zone) logChange(state breaker.State) {
	if state.IsOpen() {
		z.opts.Logger.Warn("bucket is down; circuit breaker open until a probe succeeds", "zone", z.name, "err", state.Err)
	} else {
		z.opts.Logger.Info("bucket recovered", "zone", z.name)
	}
}

func (z *zone) status() ZoneStatus {
	z.mu.Lock()
	defer z.mu.Unlock()
	state := z.breaker.State()
	return ZoneStatus{
		Name:           z.name,
		Down:           state.IsOpen(),
		DownSince:      state.OpenedAt,
		LastError:      state.Err,
		LastErrorTime:  state.ErrAt,
		StragglerOps:   z.load.stragglers,
		StragglerBytes: z.load.stragglerBytes,
		StuckOps:       z.load.stuck,
	}
}

// call runs f in its own goroutine and waits for its result, up to timeout or ctx cancellation, which cancels it. f may
// outlive the call.
func (z *zone) call(ctx context.Context, kind opKind, operation string, timeout time.Duration,
	f func(ctx context.Context) error,
) error {
	return z.callWithBytes(ctx, kind, operation, 0, timeout, f)
}

// callWithBytes is call for an operation that sends the given number of bytes.
func (z *zone) callWithBytes(ctx context.Context, kind opKind, operation string, bytes int64, timeout time.Duration,
	f func(ctx context.Context) error,
) error {
	response := make(chan error, 1)
	o, err := z.begin(ctx, kind, operation, bytes, timeout, func(err error) { response <- err })
	if err != nil {
		return err
	}
	z.running.run(func() { o.end(f(o.ctx)) })
	select {
	case err := <-response:
		return err
	case <-ctx.Done():
		o.abort()
		return fmt.Errorf("zone %s: %s: %w", z.name, operation, ctx.Err())
	}
}
