// Package repair brings each zone what it lacks of single replicas: frames that were stored while it was away, or that it has
// lost.
//
//	lacks.go  what each zone is to get, given what all of them list; pure
//	sample.go reads stored objects back, a few at a time, for ever
//
// It keeps no record. What the zones list says what is missing, and a copy that was interrupted is made again. It deletes only its own
// unfinished copies, so a kill at any moment costs nothing but time.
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
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/frame"
)

const (
	// bytesPerSecond bounds what is copied, and burst how much of that at once: the longest frame is waited for in parts.
	bytesPerSecond, burst = 16 << 20, 16 << 20
	// minutesPerSecond bounds how fast minutes are listed. After a restart all are looked at once.
	minutesPerSecond = 10
)

// Options configure a Repairer. All but the last two are required.
type Options struct {
	Zones []backends.Zone
	// Quorum is how many zones must have what is acknowledged; 0 is a majority.
	Quorum     int
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Repairer copies what zones lack from the others.
type Repairer struct {
	logger *slog.Logger
	names  []string
	// all are the zones together, and each has one of them.
	all         *quorum.Bucket
	each        []*quorum.Bucket
	bytes, list *rate.Limiter
	plans       chan Plan
	// damaged and failed are for Run's goroutine. What is damaged is kept by directory.
	damaged map[string][]damage
	failed  error // why something could not be copied the last time

	copied, sampled *prometheus.CounterVec

	mu sync.Mutex
	// minutes are those of the last plan that were looked at.
	minutes map[string]*minute
}

// Plan is what is to be repaired now.
type Plan struct {
	// Windows are the directories of data of single replicas that stays, and to which no daemon writes any more.
	Windows []string
	// Unreachable says which zones do not answer now.
	Unreachable []bool
}

// minute is what is known of a directory.
type minute struct {
	// missing counts the objects that each zone lacks. One that was away may lack all.
	missing []int
	// done says that nothing can be done before other zones are away than these.
	done bool
	away []bool
}

// New returns a Repairer. Run starts it.
func New(opts Options) (*Repairer, error) {
	r := &Repairer{
		logger: opts.Logger, minutes: map[string]*minute{}, damaged: map[string][]damage{}, plans: make(chan Plan, 1),
		bytes: rate.NewLimiter(bytesPerSecond, burst), list: rate.NewLimiter(minutesPerSecond, 1),
	}
	relaxed := quorum.Relaxed
	relaxed.Quorum = opts.Quorum
	var err error
	if r.all, err = quorum.New(opts.Zones, relaxed); err != nil {
		return nil, err
	}
	relaxed.Quorum = 1
	for _, z := range opts.Zones {
		one, err := quorum.New([]backends.Zone{z}, relaxed)
		if err != nil {
			return nil, err
		}
		r.names, r.each = append(r.names, z.Name), append(r.each, one)
	}
	r.register(opts.Registerer)
	return r, nil
}

// Submit tells the Repairer what to look at next. It replaces a plan that Run has not begun, and never waits.
func (r *Repairer) Submit(p Plan) {
	select {
	case <-r.plans:
	default:
	}
	select {
	case r.plans <- p:
	default: // Somebody else's is as new.
	}
}

// Run carries out plans until ctx ends.
func (r *Repairer) Run(ctx context.Context) {
	for {
		select {
		case p := <-r.plans:
			r.forget(p.Windows)
			r.sample(ctx, p)
			r.note(ctx, r.carryOut(ctx, p))
		case <-ctx.Done():
			return
		}
	}
}

// errNotTaken means that a zone does not take a copy: it may be full, or read-only.
var errNotTaken = errors.New("bucket rejected the write")

// carryOut looks at all minutes, unless a zone cannot be read. The next plan says whether that one is away. A zone that takes no copies
// gets no more of them until then.
func (r *Repairer) carryOut(ctx context.Context, p Plan) (failed error) {
	full := make([]bool, len(r.each))
	for _, dir := range slices.Backward(p.Windows) {
		err := r.repair(ctx, dir, p.Unreachable, full)
		if failed == nil {
			failed = err
		}
		if err != nil && !errors.Is(err, backends.ErrChecksum) && !errors.Is(err, errNotTaken) {
			break
		}
	}
	return failed
}

// note logs when copying begins to fail, and when it works again.
func (r *Repairer) note(ctx context.Context, err error) {
	if ctx.Err() != nil || (err == nil) == (r.failed == nil) {
		return
	}
	if r.failed = err; err != nil {
		r.logger.Warn("repair failed; some RF=1 objects remain under-replicated", "err", err)
	} else {
		r.logger.Info("repair resumed")
	}
}

// forget drops minutes that have gone.
func (r *Repairer) forget(left []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	minutes := make(map[string]*minute, len(left))
	for _, dir := range left {
		if m := r.minutes[dir]; m != nil {
			minutes[dir] = m
		}
	}
	r.minutes = minutes
	maps.DeleteFunc(r.damaged, func(dir string, _ []damage) bool { return !slices.Contains(left, dir) })
}

// repair looks at a minute, unless that can bring nothing new. Zones that are full take no copies, but others get what they have; it adds
// those that it finds. What is corrupt in all zones stays as it is.
func (r *Repairer) repair(ctx context.Context, dir string, away, full []bool) (failed error) {
	r.mu.Lock()
	before := r.minutes[dir]
	r.mu.Unlock()
	if before != nil && before.done && (!slices.Contains(before.away, true) || slices.Equal(before.away, away)) {
		return nil
	}
	if err := r.list.Wait(ctx); err != nil {
		return err
	}
	zones, err := r.look(ctx, dir, away)
	if err != nil {
		return err
	}
	all, m := lacks(zones), &minute{missing: make([]int, len(zones)), away: away}
	for _, l := range all {
		m.missing[l.zone]++
	}
	r.mu.Lock()
	r.minutes[dir] = m
	r.mu.Unlock()
	done := true
	for _, l := range all {
		if away[l.zone] {
			continue
		}
		if full[l.zone] {
			done = false
			continue
		}
		err := r.copy(ctx, l)
		if err == nil {
			r.mu.Lock()
			m.missing[l.zone]--
			r.mu.Unlock()
			continue
		}
		err = fmt.Errorf("copy %s to zone %s: %w", l.object, r.names[l.zone], err)
		switch {
		case errors.Is(err, errNotTaken):
			full[l.zone], done = true, false
		case !errors.Is(err, backends.ErrChecksum):
			return err
		}
		if failed == nil {
			failed = err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	m.done = done
	return failed
}

// look lists a minute in all zones. One that is away has nothing.
func (r *Repairer) look(ctx context.Context, dir string, away []bool) ([]listing, error) {
	zones, lengths := make([]listing, len(r.each)), map[string]int64{}
	differ := map[string]bool{}
	for i, zone := range r.each {
		zones[i] = listing{}
		if away[i] {
			continue
		}
		for o, err := range catalog.Objects(ctx, zone, dir) {
			if err != nil {
				return nil, err
			}
			if length, there := lengths[o.Name]; there && length != o.Size {
				differ[o.Name] = true
			}
			zones[i][o.Name], lengths[o.Name] = o.Size, o.Size
		}
	}
	// Stores may list an old length, and a zone that failed may have a part of a frame.
	for object := range differ {
		for i, zone := range zones {
			if length, there := zone[object]; there {
				whole, err := frames(ctx, r.each[i], backends.Object{Name: object, Size: length})
				if err != nil {
					return nil, err
				}
				zone[object] = whole
			}
		}
	}
	for _, d := range r.damaged[dir] {
		if length, there := zones[d.zone][d.object]; there {
			zones[d.zone][d.object] = min(length, d.length)
		}
	}
	return zones, nil
}

// frames returns how long an object is up to the end of its last good frame.
func frames(ctx context.Context, zone *quorum.Bucket, o backends.Object) (length int64, err error) {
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

// copy copies an object frame by frame from any zones that have them. If it fails, it leaves nothing, since the next attempt would need
// another name; but frames before a corrupt one are worth a name.
func (r *Repairer) copy(ctx context.Context, l lack) (err error) {
	zone := r.each[l.zone]
	w, err := zone.Create(ctx, l.as)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotTaken, err)
	}
	defer func() {
		if err = errors.Join(err, w.Close(context.WithoutCancel(ctx))); err == nil || errors.Is(err, backends.ErrChecksum) && l.as == l.object {
			return
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // What is left costs no more than a name.
		defer cancel()
		_, _ = zone.Delete(ctx, []string{l.as})
	}()
	for f, err := range catalog.Frames(ctx, r.all, backends.Object{Name: l.object, Size: l.length}, frame.Whole) {
		if err != nil {
			return err
		}
		for left := f.Size(); left > 0; left -= burst {
			if err := r.bytes.WaitN(ctx, int(min(left, burst))); err != nil {
				return err
			}
		}
		if err := w.Append(ctx, f.Bytes, f.CRC32C); err != nil {
			return fmt.Errorf("%w: %w", errNotTaken, err)
		}
		r.copied.WithLabelValues(r.names[l.zone]).Add(float64(f.Size()))
	}
	return nil
}

// Missing returns how many objects with data of single replicas each zone lacks. One that is away may lack all that were stored
// since.
func (r *Repairer) Missing() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	missing := map[string]int{}
	for _, m := range r.minutes {
		for i, n := range m.missing {
			missing[r.names[i]] += n
		}
	}
	return missing
}

func (r *Repairer) register(registerer prometheus.Registerer) {
	auto := promauto.With(registerer)
	r.copied = auto.NewCounterVec(prometheus.CounterOpts{
		Name: "walbridge_repair_copied_bytes_total", Help: "Bytes of RF=1 data re-replicated to the bucket.",
	}, []string{"zone"})
	r.sampled = auto.NewCounterVec(prometheus.CounterOpts{
		Name: "walbridge_repair_sampled_frames_total",
		Help: "RF=1 frames read back for verification, by result: ok, corrupt or error.",
	}, []string{"zone", "result"})
	for _, name := range r.names {
		auto.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "walbridge_repair_missing_objects", ConstLabels: prometheus.Labels{"zone": name},
			Help: "RF=1 objects that are missing from the bucket, or may be while it is unreachable.",
		}, func() float64 { return float64(r.Missing()[name]) })
	}
}
