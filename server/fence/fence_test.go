package fence_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// world has three zones with an arbitrary latency of each operation. Every process has its own quorum of them.
type world struct {
	t      *testing.T
	random *rand.Rand
	stores []*mem.Bucket
	plans  []*faulty.Plan
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	for i := range 3 {
		w.stores = append(w.stores, mem.New(mem.Options{}))
		w.plans = append(w.plans, faulty.NewPlan(seed+uint64(i)))
		w.plans[i].Set(faulty.Faults{Latency: faulty.LogNormal(5*time.Millisecond, 50*time.Millisecond)})
	}
	return w
}

func (w *world) broker() fence.Broker {
	var zones []backends.Zone
	for i, s := range w.stores {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: faulty.Wrap(s, w.plans[i])})
	}
	b, err := quorum.New(zones, quorum.Options{})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = b.Close() })
	return fence.Broker{Zones: b, Cluster: "cluster", ID: 1}
}

// copy stores a frame as a daemon does, and reports whether it may be acknowledged.
func store(ctx context.Context, g *fence.Guard, epoch int64, name string) error {
	if err := g.Admit(ctx, epoch); err != nil {
		return err
	}
	writer, err := g.Zones.Create(ctx, name)
	if err != nil {
		return err
	}
	defer writer.Close(ctx)
	if err := writer.Append(ctx, []byte(name), backends.Checksum([]byte(name))); err != nil {
		return err
	}
	return g.Confirm(ctx, epoch, frame.Extent{Object: frame.ObjectID{ULID: ulid.Make()}})
}

// Whatever the old host's daemon acknowledges, a restore finds: the daemon stores all the time, starts anew, and takes up a
// start of the broker that had never stored anything, while the restore goes on and zones fail.
func TestARestoreFindsAllThatIsAcknowledged(t *testing.T) {
	for seed := range uint64(sim.Size(30, 100)) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, seed)
			var mu sync.Mutex
			acknowledged := map[string]bool{}
			var daemons sync.WaitGroup
			first := w.random.Int64N(2) // The daemon may or may not have marked its broker's start before.
			for daemon := range 2 {
				begins := time.Duration(first+int64(daemon)) * time.Duration(w.random.IntN(60)) * time.Millisecond
				pause := time.Duration(w.random.IntN(10)) * time.Millisecond
				daemons.Go(func() {
					g := fence.NewGuard(w.broker())
					time.Sleep(begins)
					for i := range 30 {
						time.Sleep(pause)
						name := fmt.Sprintf("data/%d-%d", daemon, i)
						if store(t.Context(), g, 7, name) == nil {
							mu.Lock()
							acknowledged[name] = true
							mu.Unlock()
						}
					}
				})
			}
			time.Sleep(time.Duration(w.random.IntN(150)) * time.Millisecond)
			if w.random.IntN(2) == 0 {
				w.plans[w.random.IntN(3)].Set(faulty.Faults{Fail: 1})
			}
			restore := w.broker()
			if err := restore.Fence(t.Context(), 8, incarnation.Owner{Host: "new"}); err != nil {
				t.Fatal(err)
			}
			found := map[string]bool{}
			for object, err := range restore.Zones.List(t.Context(), "data") {
				if err != nil {
					t.Fatal(err)
				}
				found[object.Name] = true
			}
			daemons.Wait()
			for name := range acknowledged {
				if !found[name] {
					t.Errorf("seed %d: %s was acknowledged, and the restore did not find it", seed, name)
				}
			}
		})
		if t.Failed() {
			return
		}
	}
}

func TestGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		old, late := fence.NewGuard(w.broker()), fence.NewGuard(w.broker())
		want := func(g *fence.Guard, epoch int64, fenced bool) {
			t.Helper()
			err := store(t.Context(), g, epoch, "data/"+ulid.Make().String())
			if errors.Is(err, fence.ErrFenced) != fenced || !fenced && err != nil {
				t.Errorf("a copy from broker epoch %d: %v", epoch, err)
			}
			if g.IsCurrent(t.Context()) == fenced {
				t.Errorf("after a copy from broker epoch %d: rightful is %t", epoch, fenced)
			}
		}
		want(old, 5, false)
		want(old, 9, false) // The broker was restarted.
		for _, epoch := range []int64{12, 20} {
			if err := w.broker().Fence(t.Context(), epoch, incarnation.Owner{Host: "new", Started: "today"}); err != nil {
				t.Fatal(err)
			}
			want(old, epoch-3, true)
			want(late, epoch-1, true) // It had never stored anything.
			want(late, epoch, false)  // The restored broker.
			want(late, epoch+1, false)
		}
		err := store(t.Context(), fence.NewGuard(w.broker()), 9, "data/last")
		const message = `broker 1 was restored on host "new" at today; broker epoch 9 is fenced`
		if err == nil || err.Error() != message {
			t.Errorf("got %v, want %s", err, message)
		}
	})
}

// A copy is not acknowledged if nobody knows whether there was a restore.
func TestGuardNeedsEnoughZones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		g := fence.NewGuard(w.broker())
		if err := store(t.Context(), g, 5, "data/1"); err != nil {
			t.Fatal(err)
		}
		for _, p := range w.plans[:2] {
			p.Set(faulty.Faults{Fail: 1}, faulty.Read)
		}
		if err := store(t.Context(), g, 5, "data/2"); err == nil || errors.Is(err, fence.ErrFenced) {
			t.Errorf("got %v, want another error", err)
		}
	})
}
