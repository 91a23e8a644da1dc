package quorum

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/backends"
)

// errClosed is returned after Close.
var errClosed = errors.New("quorum: closed")

// Bucket is N zones as one backends.Bucket. See the package's documentation.
type Bucket struct {
	*state
	cluster string // empty unless the Bucket is a Strict view
}

// state is shared by a Bucket and its views.
type state struct {
	opts            Options
	zones           []*zone // the local one first
	metrics         *metrics
	pacer           *pacer   // nil without Options.MaxReads
	writers         sync.Map // name -> *writer, until the writer's last goroutine exits
	underReplicated atomic.Uint64
	closed          atomic.Bool
}

// Status is a snapshot of the zones' health.
type Status struct {
	// Quorum is how many zones must hold a frame.
	Quorum int
	// UnderReplicated counts acknowledged frames that are missing from at least one zone, since New.
	UnderReplicated uint64
	Zones           []ZoneStatus
}

// ZoneStatus is one zone in a Status.
type ZoneStatus struct {
	Name string
	// Down means that the zone failed too often. It gets no writes until a probe succeeds, or a write that has no
	// quorum without it.
	Down bool
	// DownSince is when the zone went down, zero if it is not down.
	DownSince time.Time
	// LastError is the last failure since the zone was last down, nil if there was none. A zone that is down always has
	// one.
	LastError     error
	LastErrorTime time.Time
	// StragglerOps and StragglerBytes count operations that continue after their callers have returned.
	StragglerOps   int
	StragglerBytes int64
	// StuckOps counts operations that timed out and are still running.
	StuckOps int
}

// New returns a Bucket that owns the zones and closes them with itself. It starts nothing, see Run.
func New(zones []backends.Zone, opts Options) (*Bucket, error) {
	opts, err := opts.withDefaults(zones)
	if err != nil {
		return nil, err
	}
	b := &Bucket{state: &state{opts: opts}}
	b.metrics = newMetrics(b)
	if opts.MaxReads > 0 {
		b.pacer = newPacer(opts.MaxReads)
	}
	for _, z := range LocalFirst(zones, opts.Local) {
		b.zones = append(b.zones, newZone(z, &b.opts, b.metrics))
	}
	if err := b.metrics.register(opts.Registerer); err != nil {
		return nil, fmt.Errorf("quorum: register metrics: %w", err)
	}
	if n := len(zones); n > 1 && opts.Quorum == n {
		opts.Logger.Warn("the quorum requires every bucket: if one is down, backup uploads fail", "zones", n, "quorum", opts.Quorum)
	}
	return b, nil
}

// LocalFirst returns the zones with the local one first.
func LocalFirst(zones []backends.Zone, local string) []backends.Zone {
	if i := slices.IndexFunc(zones, func(z backends.Zone) bool { return z.Name == local }); i > 0 {
		return slices.Concat(zones[i:i+1], zones[:i], zones[i+1:])
	}
	return slices.Clone(zones)
}

// Create implements backends.Bucket. It returns when a quorum of buckets has opened the object; other zones may join
// until the first Append, or with Caps.Seals only until Create returns. The object exists durably if the zones' own
// Create guarantees that.
//
// After an error, zones may have an empty object of that name. Use another name, and clean up later. ErrExists means
// that at least one zone has the name; do not try it again.
func (b *Bucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	if err := b.check(ctx, name); err != nil {
		return nil, fmt.Errorf("quorum: create %s: %w", name, err)
	}
	return b.create(ctx, name)
}

// check returns an error if name is invalid, ctx is done, or the Bucket is closed.
func (b *Bucket) check(ctx context.Context, name string) error {
	if err := backends.CheckName(name); err != nil {
		return err
	}
	return b.checkOpen(ctx)
}

func (b *Bucket) checkOpen(ctx context.Context) error {
	if b.closed.Load() {
		return errClosed
	}
	return ctx.Err()
}

// Caps implements backends.Bucket. It returns the minimum over all zones, which may grow when a zone is opened late.
func (b *Bucket) Caps() backends.Caps {
	all := backends.Caps{Appends: math.MaxInt, MaxAppend: math.MaxInt64, Seals: true}
	for _, z := range b.zones {
		caps := z.bucket.Caps()
		all.Appends = min(all.Appends, caps.Appends)
		all.MaxAppend = min(all.MaxAppend, caps.MaxAppend)
		all.Seals = all.Seals && caps.Seals
		all.Provisional = all.Provisional || caps.Provisional
	}
	return all
}

// Status returns a snapshot without contacting the zones.
func (b *Bucket) Status() Status {
	s := Status{Quorum: b.opts.Quorum, UnderReplicated: b.underReplicated.Load()}
	for _, z := range b.zones {
		s.Zones = append(s.Zones, z.status())
	}
	return s
}

// Close implements backends.Bucket. It waits for operations in progress, at most for as long as an append and a close
// may take, and closes the zones. Run must have returned, and no other method may be called concurrently or later.
func (b *Bucket) Close() error {
	if b.closed.Swap(true) {
		return errClosed
	}
	timeout := 2 * (b.opts.ZoneTimeout + b.opts.Grace)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var errs []error
	for _, z := range b.zones {
		if n := z.running.wait(ctx); n > 0 {
			errs = append(errs, fmt.Errorf("zone %s: close: %d operations or writers still running after %v", z.name, n, timeout))
		}
	}
	for _, z := range b.zones {
		closeBucket := func(context.Context) error { return z.bucket.Close() }
		errs = append(errs, z.call(context.Background(), opOpen, "close", b.opts.ZoneTimeout, closeBucket))
	}
	return errors.Join(errs...)
}
