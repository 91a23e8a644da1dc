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
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/integration/harness/sim"
	"github.com/walbridge/walbridge/server/fence"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/incarnation"
)

// fixture has three buckets with random latencies. Each simulated process gets its own quorum client.
type fixture struct {
	t      *testing.T
	random *rand.Rand
	stores []*mem.Bucket
	plans  []*faulty.Plan
}

func newFixture(t *testing.T, seed uint64) *fixture {
	fx := &fixture{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	for i := range 3 {
		fx.stores = append(fx.stores, mem.New(mem.Options{}))
		fx.plans = append(fx.plans, faulty.NewPlan(seed+uint64(i)))
		model := latency.Model{Base: 5 * time.Millisecond, P99: 50 * time.Millisecond}
		fx.plans[i].Set(faulty.Faults{Latency: faulty.Modeled(model)})
	}
	return fx
}

func (fx *fixture) broker() fence.Broker {
	var zones []backends.Zone
	for i, s := range fx.stores {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: faulty.Wrap(s, fx.plans[i])})
	}
	b, err := quorum.New(zones, quorum.Options{})
	require.NoError(fx.t, err)
	fx.t.Cleanup(func() { _ = b.Close() })
	return fence.Broker{Zones: b, Cluster: "cluster", ID: 1}
}

// upload stores a frame like a daemon, and returns nil if it may be acknowledged.
func upload(ctx context.Context, g *fence.Guard, epoch int64, name string) error {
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

// A restore must find every upload that the old host acknowledges, despite concurrent uploads, daemon restarts,
// first-time epoch registrations and bucket failures.
func TestRestoreSeesAllAcknowledgedUploads(t *testing.T) {
	for seed := range uint64(sim.Size(30, 100)) {
		synctest.Test(t, func(t *testing.T) {
			fx := newFixture(t, seed)
			var mu sync.Mutex
			acknowledged := map[string]bool{}
			var daemons sync.WaitGroup
			first := fx.random.Int64N(2) // The epoch may or may not be registered before the restore.
			for daemon := range 2 {
				begins := time.Duration(first+int64(daemon)) * time.Duration(fx.random.IntN(60)) * time.Millisecond
				pause := time.Duration(fx.random.IntN(10)) * time.Millisecond
				daemons.Go(func() {
					g := fence.NewGuard(fx.broker())
					time.Sleep(begins)
					for i := range 30 {
						time.Sleep(pause)
						name := fmt.Sprintf("data/%d-%d", daemon, i)
						if upload(t.Context(), g, 7, name) == nil {
							mu.Lock()
							acknowledged[name] = true
							mu.Unlock()
						}
					}
				})
			}
			time.Sleep(time.Duration(fx.random.IntN(150)) * time.Millisecond)
			if fx.random.IntN(2) == 0 {
				fx.plans[fx.random.IntN(3)].Set(faulty.Faults{Fail: 1})
			}
			restore := fx.broker()
			require.NoError(t, restore.Fence(t.Context(), 8, incarnation.Owner{Host: "new"}))
			found := map[string]bool{}
			for object, err := range restore.Zones.List(t.Context(), "data") {
				require.NoError(t, err)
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
		fx := newFixture(t, 1)
		old, other := fence.NewGuard(fx.broker()), fence.NewGuard(fx.broker())
		want := func(g *fence.Guard, epoch int64, fenced bool) {
			t.Helper()
			err := upload(t.Context(), g, epoch, "data/"+ulid.Make().String())
			if errors.Is(err, fence.ErrFenced) != fenced || !fenced && err != nil {
				t.Errorf("upload from broker epoch %d: %v", epoch, err)
			}
			if g.IsCurrent(t.Context()) == fenced {
				t.Errorf("after an upload from broker epoch %d: IsCurrent = %t", epoch, fenced)
			}
		}
		want(old, 5, false)
		want(old, 9, false) // The broker was restarted.
		for _, epoch := range []int64{12, 20} {
			require.NoError(t, fx.broker().Fence(t.Context(), epoch, incarnation.Owner{Host: "new", Started: "today"}))
			want(old, epoch-3, true)
			want(other, epoch-1, true) // This epoch was never registered.
			want(other, epoch, false)  // The restored broker.
			want(other, epoch+1, false)
		}
		err := upload(t.Context(), fence.NewGuard(fx.broker()), 9, "data/last")
		const message = `broker 1 was restored on host "new" at today; broker epoch 9 is fenced`
		if err == nil || err.Error() != message {
			t.Errorf("got %v, want %s", err, message)
		}
	})
}

// An upload must not be acknowledged if the fence marker cannot be checked.
func TestGuardRequiresQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := newFixture(t, 1)
		g := fence.NewGuard(fx.broker())
		require.NoError(t, upload(t.Context(), g, 5, "data/1"))
		for _, p := range fx.plans[:2] {
			p.Set(faulty.Faults{Fail: 1}, faulty.Read)
		}
		if err := upload(t.Context(), g, 5, "data/2"); err == nil || errors.Is(err, fence.ErrFenced) {
			t.Errorf("got %v, want another error", err)
		}
	})
}
