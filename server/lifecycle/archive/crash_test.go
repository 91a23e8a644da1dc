package archive

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/catalog/storedlog/storedlogtest"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
	"github.com/walbridge/walbridge/server/recordbatch"
)

// outcome is the effect of the last bucket call before a crash.
type outcome int

const (
	notApplied outcome = iota
	partlyApplied
	applied
	numOutcomes
)

var errKilled = errors.New("killed")

// crashPoint counts down the bucket calls until a simulated crash.
type crashPoint struct {
	left    atomic.Int64
	outcome outcome
}

// call reports whether the daemon survives this call and, if not, the call's outcome.
func (l *crashPoint) call() (alive bool, last outcome) {
	switch left := l.left.Add(-1); {
	case left > 0:
		return true, applied
	case left == 0:
		return false, l.outcome
	}
	return false, notApplied
}

// crashingBucket fails all calls from the crash point on.
type crashingBucket struct {
	backends.Bucket
	*crashPoint
}

func (m crashingBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	alive, last := m.call()
	if !alive && last == notApplied {
		return nil, errKilled
	}
	w, err := m.Bucket.Create(ctx, name)
	if !alive {
		err = errKilled
	}
	return crashingWriter{w, m.crashPoint}, err
}

func (m crashingBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if alive, _ := m.call(); !alive {
		return errKilled
	}
	return m.Bucket.ReadAt(ctx, name, p, off)
}

func (m crashingBucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	if alive, _ := m.call(); !alive {
		return nil, errKilled
	}
	return m.Bucket.Dirs(ctx, dir)
}

func (m crashingBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if alive, _ := m.call(); !alive {
		return func(yield func(backends.Object, error) bool) { yield(backends.Object{}, errKilled) }
	}
	return m.Bucket.List(ctx, dir)
}

func (m crashingBucket) Delete(ctx context.Context, names []string) ([]string, error) {
	alive, last := m.call()
	switch {
	case alive:
		return m.Bucket.Delete(ctx, names)
	case last == partlyApplied:
		names = names[:len(names)/2]
	case last == notApplied:
		return nil, errKilled
	}
	_, _ = m.Bucket.Delete(ctx, names)
	return nil, errKilled
}

type crashingWriter struct {
	backends.Writer
	*crashPoint
}

func (m crashingWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	alive, last := m.call()
	switch {
	case alive:
		return m.Writer.Append(ctx, p, crc)
	case last == partlyApplied:
		p = p[:len(p)/2]
	case last == notApplied:
		return errKilled
	}
	_ = m.Writer.Append(ctx, p, backends.Checksum(p))
	return errKilled
}

// The daemon crashes before, during and after each bucket call. No data may be lost, and the next daemon must finish
// the work.
func TestCrashAtEveryStep(t *testing.T) {
	stride := sim.Size(20, 1)
	steps := int(sim.Seed(t) % uint64(stride))
	for killed := true; killed; steps += stride {
		for f := range numOutcomes {
			synctest.Test(t, func(t *testing.T) {
				fx := newCrashFixture(t)
				l := &crashPoint{outcome: f}
				l.left.Store(int64(steps + 1))
				fx.runGC(func(b backends.Bucket) backends.Bucket { return crashingBucket{b, l} })
				fx.check(fmt.Sprintf("crash at call %d with outcome %d", steps+1, f))
				killed = l.left.Load() <= 0
				fx.runGC(unwrapped)
				fx.check("after the next daemon")
				fx.checkArchived()
			})
		}
		if t.Failed() {
			return
		}
	}
	t.Logf("%d steps", steps)
	if steps < 50 {
		t.Error("insufficient simulation coverage")
	}
}

// Store must fail if an unreachable bucket may hold the last replica.
func TestStoreRequiresAllBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newCrashFixture(t)
		fx.stores[1], fx.stores[2] = mem.New(mem.Options{}), mem.New(mem.Options{})
		plan := faulty.NewPlan(1)
		plan.Set(faulty.Faults{Fail: 1}, faulty.List)
		last := fx.stores[0]
		store := fx.archiver(func(b backends.Bucket) backends.Bucket {
			if b == backends.Bucket(last) {
				return faulty.Wrap(b, plan)
			}
			return b
		}).Store
		if err := store(t.Context(), frame.WindowDir(cluster, broker, fx.own, start)); err == nil {
			t.Error("Store succeeded although a bucket was unreachable")
		}
	})
}

func TestGCDeletesUnpinnedArchivedData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newCrashFixture(t)
		fx.runGC(unwrapped)
		fx.checkArchived()
		fx.pin.Time = fx.pin.Time.Add(time.Minute)
		fx.runGC(unwrapped)
		if got := fx.countObjects(fx.stores[3]); len(got) != 1 || got["01"] == 0 {
			t.Errorf("the archive has %v", got)
		}
	})
}

// crashFixture has two partitions whose first two windows are due for archiving.
type crashFixture struct {
	*fixture
	clock incarnation.Clock
	own   uint32
	pin   gc.Window
	want  map[string][]recordbatch.Header
}

func newCrashFixture(t *testing.T) *crashFixture {
	const windows = 3
	time.Sleep(time.Until(start))
	fx := &crashFixture{fixture: newFixture(t), clock: incarnation.NewClock(time.Now())}
	fx.own = uint32(start.Sub(incarnation.Time(0)) / time.Second)
	for i, zone := range fx.stores[:3] {
		if i != 1 {
			store(t, zone, incarnation.ClaimName(cluster, broker, fx.own), []byte(`{"kind":"single"}`))
		}
	}
	leader := &storedlog.Leader{Epochs: []storedlog.Epoch{{}}}
	for n := range int64(2 * windows) {
		opened := start.Add(time.Duration(n) * 30 * time.Second)
		for topic := range byte(2) {
			s := storedlog.Section{First: 2 * n, Last: 2*n + 1, Leader: leader}
			fx.put(fx.own, opened, int(n)%4, section(topic+1, s,
				[]storedlogtest.Batch{{First: 2 * n, Last: 2*n + 1, ID: uint32(n)}}))
		}
	}
	fx.pin = gc.Window{Incarnation: fx.own, Time: start}
	_, fx.want = fx.logs(fx.open(unwrapped))
	time.Sleep(time.Hour + (windows-1)*time.Minute) // The last window is still within retention.
	return fx
}

// runGC runs enough passes to archive and delete all due windows.
func (fx *crashFixture) runGC(wrap func(backends.Bucket) backends.Bucket) {
	opts := gc.Options{
		ClusterID: cluster, BrokerID: broker, Quorum: 2, Clock: fx.clock,
		Incarnations: map[uint32]incarnation.Kind{fx.own: incarnation.Unreplicated},
		Retention:    time.Hour, Pins: func() *gc.RetentionPins { return &gc.RetentionPins{Oldest: fx.pin} },
		Archive: &gc.Archive{Zone: backends.Zone{Name: "archive", Bucket: wrap(fx.stores[3])}, Store: fx.archiver(wrap).Store},
	}
	for i, z := range fx.stores[:3] {
		opts.Zones = append(opts.Zones, backends.Zone{Name: string(rune('a' + i)), Bucket: wrap(z)})
	}
	s := gc.New(opts)
	for range 3 {
		_, _ = s.Collect(fx.t.Context()) // The caller checks the resulting state.
	}
}

func (fx *crashFixture) check(when string) {
	fx.t.Helper()
	if _, got := fx.logs(fx.open(unwrapped)); !maps.EqualFunc(got, fx.want, slices.Equal) {
		fx.t.Errorf("%s: got %v, want %v", when, got, fx.want)
	}
}

// checkArchived checks that only the last window is still zonal, and that the others were archived at most twice.
func (fx *crashFixture) checkArchived() {
	fx.t.Helper()
	for i, zone := range fx.stores[:3] {
		if got := fx.countObjects(zone); len(got) != 1 || got["02"] == 0 {
			fx.t.Errorf("zone %d has %v", i, got)
		}
	}
	if got := fx.countObjects(fx.stores[3]); len(got) != 2 || got["00"] > 2 || got["01"] > 2 {
		fx.t.Errorf("the archive has %v", got)
	}
}

// countObjects returns the number of objects per window.
func (fx *crashFixture) countObjects(b backends.Bucket) map[string]int {
	fx.t.Helper()
	windows := map[string]int{}
	for o, err := range b.List(fx.t.Context(), frame.IncarnationDir(cluster, broker, fx.own)) {
		require.NoError(fx.t, err)
		dir := path.Dir(o.Name)
		windows[dir[len(dir)-2:]]++
	}
	return windows
}
