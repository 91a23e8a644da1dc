package erase

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/compact"
	"github.com/walbridge/walbridge/server/backup/gc"
	"github.com/walbridge/walbridge/server/backup/repair"
	"github.com/walbridge/walbridge/server/format/frame"
)

// The erasures run beside the real GC and repair, whose copies are slow. They meet a broker that keeps uploading, a dead broker, torn
// frames, failing buckets, interruptions and second commands.
func TestSimulatedErasures(t *testing.T) {
	sim.Run(t, sim.Size(4, 100), func(t *testing.T, seed uint64) {
		s := newSimulation(t, seed)
		s.eraseUntilSuccess(MinPause, 1+s.random.IntN(2))
		s.stopUploads()
		s.requireErased(s.next)
	})
}

// This is the control. A search alone proves nothing, because a daemon may be about to store what it has read before.
func TestSimulatedErasuresFailWithoutThePause(t *testing.T) {
	falseSuccesses := 0
	seeds := sim.Size(20, 100)
	hasRunAll := sim.Run(t, seeds, func(t *testing.T, seed uint64) {
		if falseSuccesses > 0 && testing.Short() {
			return
		}
		s := newSimulation(t, seed)
		s.stopUploads() // A rewrite could lose them.
		s.eraseUntilSuccess(time.Second, 1)
		time.Sleep(compact.Timeout)
		if len(s.grep(secret)) > 0 {
			falseSuccesses++
		}
	})
	if hasRunAll {
		t.Logf("%d false successes", falseSuccesses)
		require.Positive(t, falseSuccesses)
	}
}

type simulation struct {
	*world
	seed   uint64
	random *rand.Rand
	// next is the next offset of every topic. Only the uploads change it, until stopUploads.
	next        int64
	stopUploads func()
}

// newSimulation returns a cluster whose daemons have been archiving and repairing for a while, and in which secret has just been deleted.
func newSimulation(t *testing.T, seed uint64) *simulation {
	random := rand.New(rand.NewPCG(seed, 0))
	s := &simulation{world: newWorld(t, random.IntN(4) > 0), seed: seed, random: random}
	const deadBroker = 3
	for range 10 + random.IntN(20) {
		s.Broker = []int32{catalogtest.Broker, deadBroker}[random.IntN(2)]
		s.Opened = catalogtest.Window.Add(time.Duration(random.IntN(170)) * time.Minute)
		s.putOldObject()
	}
	s.Broker = catalogtest.Broker

	repairer := s.newRepairer(randomDelays(seed, 50*time.Second))
	s.inBackground(repairer.Run)
	maxCopyDelay := []time.Duration{3 * time.Minute, 9 * time.Minute}[random.IntN(2)]
	submit := func(r gc.Retained) { repairer.Submit(repair.Plan(r)) }
	s.startGC(catalogtest.Broker, []int32{catalogtest.Broker, 2}, randomDelays(seed+1, maxCopyDelay), submit)
	if random.IntN(3) == 0 { // This daemon takes broker 1 for dead.
		s.startGC(0, []int32{0, 2}, randomDelays(seed+2, maxCopyDelay), nil)
	}
	s.startUploads()
	time.Sleep(time.Duration(random.Int64N(int64(time.Hour))))
	s.deleteTopics()
	return s
}

// putOldObject stores the next record of each topic. A bucket may lack the object, or have a torn frame after it.
func (s *simulation) putOldObject() {
	missingZone, tornZone := s.random.IntN(6), s.random.IntN(9)
	torn := s.encode(s.record(secret, 1000+s.next), s.record(kept, 1000))
	s.PutFrame(func(zone int, object []byte) []byte {
		switch zone {
		case missingZone:
			return nil
		case tornZone:
			return append(object, torn[:len(torn)-1]...)
		}
		return object
	}, s.record(secret, s.next), s.record(kept, s.next), s.record(undone, s.next))
	s.next++
}

// startUploads opens an object every five minutes, and appends to it for as long as it may stay open.
func (s *simulation) startUploads() {
	ctx, cancel := context.WithCancel(context.Background())
	var uploads sync.WaitGroup
	uploads.Go(func() {
		for ctx.Err() == nil {
			upload := s.openObject(time.Now())
			for range 2 {
				sections := []frame.Section{s.record(kept, s.next), s.record(undone, s.next)}
				if topic, _ := s.describe(ctx); topic.Exists() {
					sections = append(sections, s.record(secret, s.next))
				}
				upload(s.encode(sections...))
				s.next++
				_ = sleep.For(ctx, maxOpenTime-time.Second) // The outer loop sees the error.
			}
		}
	})
	s.stopUploads = func() {
		cancel()
		uploads.Wait()
	}
	s.t.Cleanup(s.stopUploads)
}

// eraseUntilSuccess runs the command on several hosts, and on each until it succeeds. Its first two runs on a host may be disturbed.
func (s *simulation) eraseUntilSuccess(pause time.Duration, hosts int) {
	var commands sync.WaitGroup
	for host := range uint64(hosts) {
		random := rand.New(rand.NewPCG(s.seed, 2+host))
		commands.Go(func() {
			time.Sleep(time.Duration(host) * time.Duration(random.Int64N(int64(MinPause))))
			var err error
			for attempt := range 5 {
				if err = s.runCommand(pause, random, attempt < 2); err == nil {
					return
				}
			}
			assert.NoError(s.t, err)
		})
	}
	commands.Wait()
}

func (s *simulation) runCommand(pause time.Duration, random *rand.Rand, mayBeDisturbed bool) error {
	faults := faulty.NewPlan(random.Uint64())
	timeout := 24 * time.Hour
	if mayBeDisturbed {
		switch random.IntN(4) {
		case 0:
			faults.Set(faulty.Faults{Fail: random.Float64() / 50, LostAck: random.Float64() / 50})
		case 1:
			timeout = time.Duration(random.Int64N(int64(3 * MinPause)))
		}
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	delayed := randomDelays(random.Uint64(), 5*time.Second)
	c := s.newCommand(func(b backends.Bucket) backends.Bucket { return faulty.Wrap(delayed(b), faults) })
	c.Pause = pause
	return c.run(ctx)
}
