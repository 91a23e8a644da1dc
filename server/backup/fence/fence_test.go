package fence_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/incarnation"
)

var owner = incarnation.Owner{Host: "new", Started: "today"}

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

// guard returns the Guard of a new daemon process.
func (fx *fixture) guard() *fence.Guard {
	var zones []backends.Zone
	for i, s := range fx.stores {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: faulty.Wrap(s, fx.plans[i])})
	}
	b, err := quorum.New(zones, quorum.Options{})
	require.NoError(fx.t, err)
	fx.t.Cleanup(func() { _ = b.Close() })
	return fence.NewGuard(fence.Broker{Zones: b, Cluster: "cluster", ID: 1}, time.Now)
}

// process is one registration of the broker, with its daemon.
type process struct {
	*fence.Guard
	brokerEpoch int64
}

// upload stores a frame like a daemon. It may be acknowledged if the error is nil.
func (p process) upload(ctx context.Context) (name string, err error) {
	id := ulid.Make()
	name = "data/" + id.String()
	entries := []*framev1.Entry{{BrokerEpoch: p.brokerEpoch}}
	if err := backends.Write(ctx, p.Zones, name, []byte(name)); err != nil {
		return name, err
	}
	return name, p.Confirm(ctx, entries, frame.Extent{Object: frame.ObjectID{ULID: id}})
}

// A restore must find every upload that the old broker acknowledges, despite concurrent uploads and bucket failures.
func TestRestoreSeesAllAcknowledgedUploads(t *testing.T) {
	for seed := range uint64(sim.Size(30, 100)) {
		synctest.Test(t, func(t *testing.T) {
			ctx, fx := t.Context(), newFixture(t, seed)
			delay := func(ms int) <-chan time.Time {
				return time.After(time.Duration(fx.random.IntN(ms)) * time.Millisecond)
			}
			var acknowledged, found sync.Map
			var actors sync.WaitGroup
			for _, g := range []*fence.Guard{fx.guard(), fx.guard()} {
				for range 3 {
					begins := delay(100)
					actors.Go(func() {
						<-begins
						for range 30 {
							if name, err := (process{g, 7}).upload(ctx); err == nil {
								acknowledged.Store(name, seed)
							}
						}
					})
				}
			}
			restorer, begins := fx.guard(), delay(400)
			actors.Go(func() {
				<-begins
				assert.NoError(t, restorer.Fence(ctx, 8, owner, restorer.Zones))
				for object, err := range restorer.Zones.List(ctx, "data") {
					assert.NoError(t, err)
					found.Store(object.Name, true)
				}
			})
			if <-delay(300); fx.random.IntN(2) == 0 {
				fx.plans[fx.random.IntN(3)].Set(faulty.Faults{Fail: 1})
			}
			actors.Wait()
			for name := range acknowledged.Range {
				_, ok := found.Load(name)
				require.True(t, ok, "seed %d: %s was acknowledged, and the restore did not find it", seed, name)
			}
		})
	}
}

func TestGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, fx := t.Context(), newFixture(t, 1)
		old := process{fx.guard(), 10}
		_, err := old.upload(ctx)
		require.NoError(t, err)

		restorer := fx.guard()
		require.NoError(t, restorer.Fence(ctx, 12, owner, restorer.Zones))
		_, err = old.upload(ctx)
		require.EqualError(t, err, `broker 1 was restored on host "new" at "today"; broker epoch 10 is fenced`)
		_, err = process{fx.guard(), 11}.upload(ctx)
		require.ErrorIs(t, err, fence.ErrFenced, "a restarted daemon")
		restored := process{fx.guard(), 12}
		_, err = restored.upload(ctx)
		require.NoError(t, err)

		for _, p := range fx.plans[:2] {
			p.Set(faulty.Faults{Fail: 1}, faulty.Read)
		}
		_, err = restored.upload(ctx)
		require.Error(t, err, "acknowledged without a check for notices")
		require.NotErrorIs(t, err, fence.ErrFenced)
	})
}
