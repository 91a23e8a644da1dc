package quorum

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/backends"
)

// opKind determines how an op's result affects its zone's health.
type opKind int

const (
	// opBulk is a listing, a deletion or a seal. Its result does not affect the zone's health, because stores throttle
	// these requests separately.
	opBulk opKind = iota
	// opRead is a read. Its failure counts against the zone unless it was throttled. Its success closes the breaker
	// only if the zone has never been written to.
	opRead
	// opOpen is a Create or Close. Only its failure counts, because some backends do not contact the service for it.
	opOpen
	// opWrite is an append or a probe. It counts against the zone if it fails, and proves the zone healthy if it
	// succeeds and has at least zone.failedBytes.
	opWrite
)

// countsAsFailure reports whether err, which is not nil, counts against the zone.
func (k opKind) countsAsFailure(err error) bool {
	switch k {
	case opBulk:
		return false
	case opRead:
		return !isObjectError(err) && !errors.Is(err, backends.ErrThrottled)
	}
	return !isObjectError(err)
}

// op is one backend call, made between begin and end. The caller gets exactly one report: from end, or earlier from the
// watchdog. A backend that ignores its ctx therefore blocks only the calling goroutine, which counts as stuck.
type op struct {
	zone      *zone
	kind      opKind
	operation string // "append x"
	bytes     int64  // the bytes that the store holds while the op runs
	timeout   time.Duration

	// ctx expires with the timeout. It inherits the caller's values but not its cancellation: an op continues when
	// its caller returns.
	ctx      context.Context
	cancel   context.CancelFunc
	watchdog *time.Timer

	// The remaining fields are guarded by zone.mu.

	// report passes the result to the caller. end clears it, because it refers to the caller's buffers, and the runtime keeps a
	// stopped watchdog for a while.
	report func(error)
	// reported is set if the watchdog has reported a timeout.
	reported bool
	// ended is set once the backend call has returned.
	ended bool
	// isStraggler is set if the caller returned before the backend call did.
	isStraggler bool
	// aborted is set if the op was canceled on purpose, so that its failure does not count against the zone.
	aborted bool
}

// begin starts an op. It fails if the zone has MaxOps operations in progress, or must not be read after a Seal.
func (z *zone) begin(ctx context.Context, kind opKind, operation string, bytes int64, timeout time.Duration,
	report func(error),
) (*op, error) {
	if z.isUnsealed.Load() && (kind == opRead || kind == opBulk) {
		return nil, fmt.Errorf("zone %s: %s: %w", z.name, operation, errUnsealed)
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.load.ops >= z.opts.MaxOps {
		return nil, fmt.Errorf("zone %s: %s: %w (%d)", z.name, operation, errBusy, z.load.ops)
	}
	z.load.ops++
	if kind == opOpen || kind == opWrite {
		z.written = true
	}
	if z.opts.MaxReads > 0 {
		ctx = backends.OnThrottled(ctx, z.recordThrottling)
	}
	o := &op{zone: z, kind: kind, operation: operation, bytes: bytes, timeout: timeout, report: report}
	o.ctx, o.cancel = context.WithTimeout(context.WithoutCancel(ctx), timeout)
	o.watchdog = time.AfterFunc(timeout+z.opts.Grace, o.abandon)
	return o, nil
}

// abandon reports a timeout for an op that does not return although its ctx is done.
func (o *op) abandon() {
	err := o.wrap(fmt.Errorf("%w after %v, no response", errTimeout, o.timeout))
	o.zone.mu.Lock()
	if o.ended {
		o.zone.mu.Unlock()
		return
	}
	o.reported = true
	o.zone.load.stuck++
	o.recordFailure(err)
	report := o.report
	o.zone.mu.Unlock()
	report(err)
}

// end reports the backend's result, with the zone's name, unless the op was abandoned.
func (o *op) end(err error) {
	if err != nil && !isObjectError(err) && o.ctx.Err() == context.DeadlineExceeded {
		err = fmt.Errorf("%w after %v", errTimeout, o.timeout)
	}
	if errors.Is(err, backends.ErrThrottled) {
		o.zone.recordThrottling()
	}
	o.zone.hasFailedPermanently.Store(err != nil && backends.IsPermanent(err) && !isObjectError(err))
	err = o.wrap(err)
	o.watchdog.Stop()
	o.cancel()
	o.zone.mu.Lock()
	o.ended = true
	reported := o.reported
	report := o.report
	o.report = nil
	if !o.aborted && o.postponesProbe() {
		o.zone.lastActivity = time.Now()
	}
	o.zone.load.ops--
	if o.isStraggler {
		o.zone.load.stragglers--
		o.zone.load.stragglerBytes -= o.bytes
	}
	switch {
	case reported: // It has failed already.
		o.zone.load.stuck--
	case err != nil:
		if !o.aborted {
			o.recordFailure(err)
		}
	case o.isDecisiveWrite() || (o.kind == opRead && !o.zone.written):
		o.zone.failedBytes = 0
		o.zone.breaker.Reset()
	}
	o.zone.mu.Unlock()
	if !reported {
		report(err)
	}
}

// recordFailure counts err against the zone, if it is such an error. A write that fails with an error of its object is no
// evidence either way, so a probe decides. The caller holds zone.mu.
func (o *op) recordFailure(err error) {
	if !o.kind.countsAsFailure(err) {
		if o.kind == opOpen || o.kind == opWrite {
			o.zone.breaker.Suspect()
		}
		if errors.Is(err, backends.ErrChecksum) || errors.Is(err, backends.ErrTooLarge) { // A smaller probe could succeed.
			o.raiseProbeSize()
		}
		return
	}
	o.zone.breaker.RecordFailure(err)
	o.raiseProbeSize()
}

// raiseProbeSize makes the next probes as large as the op, if that is a write. The caller holds zone.mu.
func (o *op) raiseProbeSize() {
	if o.kind == opWrite {
		o.zone.failedBytes = min(max(o.zone.failedBytes, o.bytes), maxProbeBytes)
	}
}

// isDecisiveWrite reports whether the op's success would prove the zone healthy. The caller holds zone.mu.
func (o *op) isDecisiveWrite() bool { return o.kind == opWrite && o.bytes >= o.zone.failedBytes }

// postponesProbe reports whether the op counts as activity, which postpones the zone's next probe.
func (o *op) postponesProbe() bool {
	switch o.kind {
	case opWrite:
		return o.isDecisiveWrite()
	case opOpen:
		return false // Some backends do not contact the service for it.
	}
	// If requests are free, idle zones are probed with writes, and a read or a listing cannot replace those.
	// Nor can they replace the probe after a failed append.
	return !o.zone.bucket.Caps().FreeRequests && o.zone.failedBytes == 0
}

// detach marks the op as a straggler: its caller has returned. If the zone would then exceed MaxStragglerBytes, detach cancels
// the op and returns false. It is a no-op after end.
func (o *op) detach() bool {
	o.zone.mu.Lock()
	defer o.zone.mu.Unlock()
	if o.ended || o.isStraggler {
		return true
	}
	o.isStraggler = true
	o.zone.load.stragglers++
	o.zone.load.stragglerBytes += o.bytes
	fits := o.zone.load.stragglerBytes <= o.zone.opts.MaxStragglerBytes
	if !fits {
		o.aborted = true
		o.cancel()
	}
	return fits
}

// abort is detach for an op whose result is useless: it is canceled, which does not count against the zone.
func (o *op) abort() {
	o.detach()
	o.zone.mu.Lock()
	defer o.zone.mu.Unlock()
	o.aborted = true
	o.cancel()
}

func (o *op) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("zone %s: %s: %w", o.zone.name, o.operation, err)
}
