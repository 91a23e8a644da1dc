// Package repair re-replicates RF=1 objects that are missing from a bucket, for example after an outage, and
// the fence markers. It also samples stored frames to detect corruption.
//
// Repair derives its work from listings, and deletes only its own incomplete copies, so it can be interrupted at any
// point. Its only persistent state is each bucket's ID and completeness marker; see [quorum.Bucket.Strict].
package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal/catalog"
)

const (
	// The rate limit for copies. Frames larger than burst acquire tokens in several steps.
	bytesPerSecond, burst = 16 << 20, 16 << 20
	// windowsPerSecond limits listings. After a restart, every window is listed once.
	windowsPerSecond = 10
)

// Options configures a Repairer. Zones and Logger are required.
type Options struct {
	Zones []backends.Zone
	// Quorum is the write quorum; 0 means a majority.
	Quorum int
	// ClusterID and the next three fields are required for Bootstrap and RunRebuilds.
	ClusterID string
	// WriteTimeout bounds a write to a quorum, and MaxOpenTime the time from an object's creation to its last append.
	WriteTimeout, MaxOpenTime time.Duration
	// IsCoordinator reports whether this daemon runs rebuilds. It is safe if several do.
	IsCoordinator func() bool

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Repairer copies missing objects between buckets. It is safe for concurrent use.
type Repairer struct {
	opts   Options
	logger *slog.Logger
	names  []string
	// all reads from any bucket; buckets accesses them individually.
	all                      *quorum.Bucket
	buckets                  []*quorum.Bucket
	copyLimiter, listLimiter *rate.Limiter
	plans                    chan Plan
	// damaged, keyed by window, and lastErr are used only by Run's goroutine.
	damaged map[string][]damage
	lastErr error

	sampled    *prometheus.CounterVec
	incomplete *prometheus.GaugeVec

	mu sync.Mutex
	// windows holds the windows of the last plan that have been listed.
	windows map[string]*windowState
}

// Plan is the input of a repair pass.
type Plan struct {
	// Windows lists the directories of retained RF=1 data that are closed to writes.
	Windows []string
	// Markers lists the directories of fence markers and pins. They are small, and their content never changes.
	Markers []string
	// Unreachable is indexed like Options.Zones.
	Unreachable []bool
}

type windowState struct {
	// missing counts the missing objects per bucket. An unreachable bucket counts as empty.
	missing []int
	// done means that no progress is possible until the set of unreachable buckets changes.
	done        bool
	unreachable []bool
}

// New returns a Repairer. Run starts it.
func New(opts Options) (*Repairer, error) {
	r := &Repairer{
		opts: opts, logger: opts.Logger, windows: map[string]*windowState{}, damaged: map[string][]damage{},
		plans:       make(chan Plan, 1),
		copyLimiter: rate.NewLimiter(bytesPerSecond, burst), listLimiter: rate.NewLimiter(windowsPerSecond, 1),
	}
	relaxed := quorum.Relaxed
	relaxed.Quorum = opts.Quorum
	var err error
	if r.all, err = quorum.New(opts.Zones, relaxed); err != nil {
		return nil, err
	}
	r.all = r.all.Strict(opts.ClusterID) // Otherwise a copy could end early.
	relaxed.Quorum = 1
	for _, z := range opts.Zones {
		one, err := quorum.New([]backends.Zone{z}, relaxed)
		if err != nil {
			return nil, err
		}
		r.names, r.buckets = append(r.names, z.Name), append(r.buckets, one)
	}
	r.registerMetrics(opts.Registerer)
	return r, nil
}

// Submit queues a plan without blocking, replacing one that has not started.
func (r *Repairer) Submit(p Plan) {
	select {
	case <-r.plans:
	default:
	}
	select {
	case r.plans <- p:
	default: // A concurrent call queued an equally recent plan.
	}
}

// Run executes submitted plans until ctx is canceled. Call it once.
func (r *Repairer) Run(ctx context.Context) {
	for {
		select {
		case p := <-r.plans:
			r.prune(p.Windows)
			r.sample(ctx, p)
			r.logStateChange(ctx, errors.Join(r.repairMarkers(ctx, p), r.runPass(ctx, p)))
		case <-ctx.Done():
			return
		}
	}
}

// errWriteRejected indicates that the target bucket failed a write. It may be full or read-only.
var errWriteRejected = errors.New("bucket rejected the write")

// runPass repairs the windows, newest first. A read failure aborts the pass; a write failure only excludes that bucket.
func (r *Repairer) runPass(ctx context.Context, p Plan) (firstErr error) {
	unwritable := make([]bool, len(r.buckets))
	for _, dir := range slices.Backward(p.Windows) {
		err := r.repairWindow(ctx, dir, p.Unreachable, unwritable)
		if firstErr == nil {
			firstErr = err
		}
		if err != nil && !errors.Is(err, backends.ErrChecksum) && !errors.Is(err, errWriteRejected) {
			break
		}
	}
	return firstErr
}

// logStateChange logs when repair starts failing and when it recovers.
func (r *Repairer) logStateChange(ctx context.Context, err error) {
	if ctx.Err() != nil || (err == nil) == (r.lastErr == nil) {
		return
	}
	if r.lastErr = err; err != nil {
		r.logger.Warn("repair failed; some RF=1 objects remain under-replicated", "err", err)
	} else {
		r.logger.Info("repair resumed")
	}
}

// prune drops the state of windows that are no longer retained.
func (r *Repairer) prune(retained []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	windows := make(map[string]*windowState, len(retained))
	for _, dir := range retained {
		if state := r.windows[dir]; state != nil {
			windows[dir] = state
		}
	}
	r.windows = windows
	maps.DeleteFunc(r.damaged, func(dir string, _ []damage) bool { return !slices.Contains(retained, dir) })
}

// repairWindow repairs one window, unless it is unchanged since the last pass. Buckets that reject a write are added to
// unwritable and then serve only as sources. Data that is corrupt in all buckets is left as is.
func (r *Repairer) repairWindow(ctx context.Context, dir string, unreachable, unwritable []bool) (firstErr error) {
	r.mu.Lock()
	before := r.windows[dir]
	r.mu.Unlock()
	if before != nil && before.done &&
		(!slices.Contains(before.unreachable, true) || slices.Equal(before.unreachable, unreachable)) {
		return nil
	}
	if err := r.listLimiter.Wait(ctx); err != nil {
		return err
	}
	zones, err := r.listWindow(ctx, dir, unreachable, r.damaged[dir])
	if err != nil {
		return err
	}
	tasks, state := planCopies(zones), &windowState{missing: make([]int, len(zones)), unreachable: unreachable}
	for _, task := range tasks {
		state.missing[task.zone]++
	}
	r.mu.Lock()
	r.windows[dir] = state
	r.mu.Unlock()
	done := true
	for _, task := range tasks {
		if unreachable[task.zone] {
			continue
		}
		if unwritable[task.zone] {
			done = false
			continue
		}
		err := r.copyObject(ctx, task)
		if err == nil {
			r.mu.Lock()
			state.missing[task.zone]--
			r.mu.Unlock()
			continue
		}
		err = fmt.Errorf("copy %s to zone %s: %w", task.object, r.names[task.zone], err)
		switch {
		case errors.Is(err, backends.ErrExists): // A rebuild is copying it.
			done = false
			continue
		case errors.Is(err, errWriteRejected):
			unwritable[task.zone], done = true, false
		case !errors.Is(err, backends.ErrChecksum):
			return err
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	state.done = done
	return firstErr
}

// listWindow lists a window in each bucket. Unreachable buckets get an empty listing.
func (r *Repairer) listWindow(ctx context.Context, dir string, unreachable []bool, damaged []damage) ([]listing, error) {
	zones, lengths := make([]listing, len(r.buckets)), map[string]int64{}
	differ := map[string]bool{}
	for i, zone := range r.buckets {
		zones[i] = listing{}
		if unreachable[i] {
			continue
		}
		w, err := catalog.ListWindow(ctx, zone, dir)
		if err != nil {
			return nil, err
		}
		for _, o := range w.Objects {
			if length, ok := lengths[o.Name]; ok && length != o.Size {
				differ[o.Name] = true
			}
			zones[i][o.Name], lengths[o.Name] = o.Size, o.Size
		}
	}
	// A listed length may be stale or include a torn frame.
	for i, zone := range zones {
		if !unreachable[i] && !r.all.Caps().IsSingleAppend() {
			for object := range lengths {
				if _, ok := zone[object]; !ok {
					differ[object] = true
				}
			}
		}
	}
	for object := range differ {
		for i, zone := range zones {
			if length, ok := zone[object]; ok {
				valid, err := validLength(ctx, r.buckets[i], backends.Object{Name: object, Size: length})
				if err != nil {
					return nil, err
				}
				zone[object] = valid
			}
		}
	}
	for _, d := range damaged {
		if length, ok := zones[d.zone][d.object]; ok {
			zones[d.zone][d.object] = min(length, d.length)
		}
	}
	return zones, nil
}

// validLength returns the end position of an object's last intact frame.
func validLength(ctx context.Context, zone *quorum.Bucket, o backends.Object) (length int64, err error) {
	for f, err := range catalog.Frames(ctx, zone, o, frame.IndexOnly) {
		if errors.Is(err, backends.ErrChecksum) || errors.Is(err, backends.ErrNotFound) {
			break
		}
		if err != nil {
			return 0, err
		}
		length = f.Position + f.Size()
	}
	return length, nil
}

// copyObject copies an object frame by frame. It deletes a failed copy so that the retry can reuse the name, except
// that intact frames before a corrupt one are kept under the original name. A store without appends has no partial
// copies, and an object of that name may be another writer's.
func (r *Repairer) copyObject(ctx context.Context, task copyTask) (err error) {
	zone := r.buckets[task.zone]
	w, err := zone.Create(ctx, task.target)
	if err != nil {
		return fmt.Errorf("%w: %w", errWriteRejected, err)
	}
	defer func() {
		keep := err == nil || zone.Caps().IsSingleAppend() || errors.Is(err, backends.ErrExists) ||
			errors.Is(err, backends.ErrChecksum) && task.target == task.object
		if err = errors.Join(err, w.Close(context.WithoutCancel(ctx))); keep {
			return
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // Best-effort cleanup.
		defer cancel()
		_, _ = zone.Delete(ctx, []string{task.target})
	}()
	for f, err := range catalog.Frames(ctx, r.all, backends.Object{Name: task.object, Size: task.length}, frame.Whole) {
		if err != nil {
			return err
		}
		for left := f.Size(); left > 0; left -= burst {
			if err := r.copyLimiter.WaitN(ctx, int(min(left, burst))); err != nil {
				return err
			}
		}
		if err := w.Append(ctx, f.Bytes, f.CRC32C); err != nil {
			return fmt.Errorf("%w: %w", errWriteRejected, err)
		}
	}
	return nil
}

// Missing returns the number of missing RF=1 objects by zone name. For an unreachable bucket it is an upper bound.
func (r *Repairer) Missing() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	missing := map[string]int{}
	for _, state := range r.windows {
		for i, n := range state.missing {
			missing[r.names[i]] += n
		}
	}
	return missing
}

func (r *Repairer) registerMetrics(registerer prometheus.Registerer) {
	auto := promauto.With(registerer)
	r.sampled = auto.NewCounterVec(prometheus.CounterOpts{
		Name: "walbridge_repair_sampled_frames_total",
		Help: "RF=1 frames read back for verification, by result: ok, corrupt or error.",
	}, []string{"zone", "result"})
	r.incomplete = auto.NewGaugeVec(prometheus.GaugeOpts{
		Name: "walbridge_repair_bucket_incomplete",
		Help: "1 while the bucket awaits a rebuild, as of the last check that reached all buckets.",
	}, []string{"zone"})
	for _, name := range r.names {
		r.incomplete.WithLabelValues(name)
		auto.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "walbridge_repair_missing_objects", ConstLabels: prometheus.Labels{"zone": name},
			Help: "RF=1 objects that are missing from the bucket, or may be while it is unreachable.",
		}, func() float64 { return float64(r.Missing()[name]) })
	}
}
