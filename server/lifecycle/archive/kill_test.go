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

// fate is what the last call does that a daemon makes before it is killed.
type fate int

const (
	undone fate = iota
	half
	done
	fates
)

var errKilled = errors.New("killed")

// life is a daemon's: so many calls of its stores.
type life struct {
	left atomic.Int64
	fate fate
}

// call reports whether a call is made as usual, or else how the last one ends.
func (l *life) call() (alive bool, last fate) {
	switch left := l.left.Add(-1); {
	case left > 0:
		return true, done
	case left == 0:
		return false, l.fate
	}
	return false, undone
}

// mortal is a store as a daemon sees it that is killed.
type mortal struct {
	backends.Bucket
	*life
}

func (m mortal) Create(ctx context.Context, name string) (backends.Writer, error) {
	alive, last := m.call()
	if !alive && last == undone {
		return nil, errKilled
	}
	w, err := m.Bucket.Create(ctx, name)
	if !alive {
		err = errKilled
	}
	return mortalWriter{w, m.life}, err
}

func (m mortal) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if alive, _ := m.call(); !alive {
		return errKilled
	}
	return m.Bucket.ReadAt(ctx, name, p, off)
}

func (m mortal) Dirs(ctx context.Context, dir string) ([]string, error) {
	if alive, _ := m.call(); !alive {
		return nil, errKilled
	}
	return m.Bucket.Dirs(ctx, dir)
}

func (m mortal) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if alive, _ := m.call(); !alive {
		return func(yield func(backends.Object, error) bool) { yield(backends.Object{}, errKilled) }
	}
	return m.Bucket.List(ctx, dir)
}

func (m mortal) Delete(ctx context.Context, names []string) ([]string, error) {
	alive, last := m.call()
	switch {
	case alive:
		return m.Bucket.Delete(ctx, names)
	case last == half:
		names = names[:len(names)/2]
	case last == undone:
		return nil, errKilled
	}
	_, _ = m.Bucket.Delete(ctx, names)
	return nil, errKilled
}

type mortalWriter struct {
	backends.Writer
	*life
}

func (m mortalWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	alive, last := m.call()
	switch {
	case alive:
		return m.Writer.Append(ctx, p, crc)
	case last == half:
		p = p[:len(p)/2]
	case last == undone:
		return errKilled
	}
	_ = m.Writer.Append(ctx, p, backends.Checksum(p))
	return errKilled
}

// A daemon is killed at each of its calls, and before, while or after the store does what it is told. Zones and archive together
// always have everything, and the next daemon finishes the work.
func TestKilledAtEveryStep(t *testing.T) {
	stride := sim.Size(20, 1)
	steps := int(sim.Seed(t) % uint64(stride))
	for killed := true; killed; steps += stride {
		for f := range fates {
			synctest.Test(t, func(t *testing.T) {
				k := newKill(t)
				l := &life{fate: f}
				l.left.Store(int64(steps + 1))
				k.sweep(func(b backends.Bucket) backends.Bucket { return mortal{b, l} })
				k.check(fmt.Sprintf("killed at call %d, which is %d", steps+1, f))
				killed = l.left.Load() <= 0
				k.sweep(bare)
				k.check("after the next daemon")
				k.finished()
			})
		}
		if t.Failed() {
			return
		}
	}
	t.Logf("%d steps", steps)
	if steps < 50 {
		t.Error("the daemon did nothing")
	}
}

// Two zones have lost or missed what a third has, and that does not answer for a moment. What is not in the archive must stay.
func TestTheLastCopyStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKill(t)
		k.stores[1], k.stores[2] = mem.New(mem.Options{}), mem.New(mem.Options{})
		plan := faulty.NewPlan(1)
		plan.Set(faulty.Faults{Fail: 1}, faulty.List)
		last := k.stores[0]
		store := k.archiver(func(b backends.Bucket) backends.Bucket {
			if b == backends.Bucket(last) {
				return faulty.Wrap(b, plan)
			}
			return b
		}).Store
		if err := store(t.Context(), frame.WindowDir(cluster, broker, k.own, began)); err == nil {
			t.Error("the archive says that it has everything")
		}
	})
}

// What no log needs any more goes from the archive, too.
func TestTheArchiveFollowsTheLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKill(t)
		k.sweep(bare)
		k.finished()
		k.needed.Time = k.needed.Time.Add(time.Minute)
		k.sweep(bare)
		if got := k.minutes(k.stores[3]); len(got) != 1 || got["01"] == 0 {
			t.Errorf("the archive has %v", got)
		}
	})
}

// kill is two partitions, the first minutes of which are to go to the archive.
type kill struct {
	*rig
	clock  incarnation.Clock
	own    uint32
	needed gc.Window
	want   map[string][]recordbatch.Header
}

func newKill(t *testing.T) *kill {
	const minutes = 3
	time.Sleep(time.Until(began))
	k := &kill{rig: newRig(t), clock: incarnation.NewClock(time.Now())}
	k.own = uint32(began.Sub(incarnation.Time(0)) / time.Second)
	for i, zone := range k.stores[:3] {
		if i != 1 {
			store(t, zone, incarnation.ClaimName(cluster, broker, k.own), []byte(`{"kind":"single"}`))
		}
	}
	leads := &storedlog.Leader{Epochs: []storedlog.Epoch{{}}}
	for n := range int64(2 * minutes) {
		opened := began.Add(time.Duration(n) * 30 * time.Second)
		for topic := range byte(2) {
			s := storedlog.Section{First: 2 * n, Last: 2*n + 1, Leader: leads}
			k.put(k.own, opened, int(n)%4, section(topic+1, s, []storedlogtest.Batch{{First: 2 * n, Last: 2*n + 1, ID: uint32(n)}}))
		}
	}
	k.needed = gc.Window{Incarnation: k.own, Time: began}
	_, k.want = k.logs(k.open(bare))
	time.Sleep(time.Hour + (minutes-1)*time.Minute) // The last minute is too young.
	return k
}

// sweep is a daemon's sweeps, until it is killed or has nothing left to do.
func (k *kill) sweep(wrap func(backends.Bucket) backends.Bucket) {
	opts := gc.Options{
		ClusterID: cluster, BrokerID: broker, Quorum: 2, Clock: k.clock, Incarnations: map[uint32]incarnation.Kind{k.own: incarnation.Unreplicated},
		Retention: time.Hour, Pins: func() *gc.RetentionPins { return &gc.RetentionPins{Oldest: k.needed} },
		Archive: &gc.Archive{Zone: backends.Zone{Name: "archive", Bucket: wrap(k.stores[3])}, Store: k.archiver(wrap).Store},
	}
	for i, z := range k.stores[:3] {
		opts.Zones = append(opts.Zones, backends.Zone{Name: string(rune('a' + i)), Bucket: wrap(z)})
	}
	s := gc.New(opts)
	for range 3 {
		_, _ = s.Collect(k.t.Context()) // What fails is found by the next daemon.
	}
}

func (k *kill) check(when string) {
	k.t.Helper()
	if _, got := k.logs(k.open(bare)); !maps.EqualFunc(got, k.want, slices.Equal) {
		k.t.Errorf("%s: got %v, want %v", when, got, k.want)
	}
}

// finished checks that the zones have the last minute only, and the archive the others, at most twice.
func (k *kill) finished() {
	k.t.Helper()
	for i, zone := range k.stores[:3] {
		if got := k.minutes(zone); len(got) != 1 || got["02"] == 0 {
			k.t.Errorf("zone %d has %v", i, got)
		}
	}
	if got := k.minutes(k.stores[3]); len(got) != 2 || got["00"] > 2 || got["01"] > 2 {
		k.t.Errorf("the archive has %v", got)
	}
}

// minutes returns how many objects a store has of each minute.
func (k *kill) minutes(b backends.Bucket) map[string]int {
	k.t.Helper()
	minutes := map[string]int{}
	for o, err := range b.List(k.t.Context(), frame.IncarnationDir(cluster, broker, k.own)) {
		if err != nil {
			k.t.Fatal(err)
		}
		dir := path.Dir(o.Name)
		minutes[dir[len(dir)-2:]]++
	}
	return minutes
}
