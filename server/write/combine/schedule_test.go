package combine_test

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/pool"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
)

// Under random bucket faults and cancellations, every acknowledged upload must be intact in a quorum, and uploads must
// succeed again after the buckets recover.
func TestRandomSchedules(t *testing.T) {
	n := sim.Size(50, 3000)
	var acked, failed int
	all := sim.Run(t, n, func(t *testing.T, seed uint64) {
		s := &schedule{t: t, random: rand.New(rand.NewPCG(seed, 0))}
		s.run()
		acked += len(s.acked)
		failed += s.failed
	})
	if !all || testing.Short() {
		return
	}
	t.Logf("%d uploads acknowledged, %d failed", acked, failed)
	require.GreaterOrEqual(t, acked, 5*n, "insufficient coverage")
	require.GreaterOrEqual(t, failed, n, "insufficient coverage")
}

const (
	zoneCount  = 3
	quorumSize = 2
)

// schedule is one run of the storage core over three buckets with random faults.
type schedule struct {
	t      *testing.T
	stores [zoneCount]*mem.Bucket
	plans  [zoneCount]*faulty.Plan
	bucket *quorum.Bucket
	*combine.Combiner

	nextID atomic.Int64

	mu     sync.Mutex
	random *rand.Rand
	acked  []ackedUpload
	failed int
}

type ackedUpload struct {
	result   combine.Result
	sections []frame.Section
}

// intN returns a random number from 0 to n-1.
func (s *schedule) intN(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(n)
}

func (s *schedule) duration(limit time.Duration) time.Duration {
	return time.Duration(s.intN(int(limit) + 1))
}

func (s *schedule) run() {
	stop := s.start()
	faults, noFaults := context.WithCancel(s.t.Context())
	var chaos, callers sync.WaitGroup
	for _, p := range s.plans {
		chaos.Go(func() { s.injectFaults(faults, p) })
	}
	for range 1 + s.intN(6) {
		n, pause := 1+s.intN(8), s.duration(200*ms)
		callers.Go(func() {
			for range n {
				s.uploadOnce()
				time.Sleep(s.duration(pause))
			}
		})
	}
	callers.Wait()
	noFaults()
	chaos.Wait()
	s.checkRecovery()
	stop()
	for _, a := range s.acked {
		s.checkStored(a)
	}
}

// start starts the core with a random configuration; the returned function stops it.
func (s *schedule) start() (stop func()) {
	oneShot, appends := s.intN(2) == 0, 1+s.intN(4)
	if oneShot {
		appends = 1
	}
	var zones []backends.Zone
	for i := range s.stores {
		s.stores[i] = mem.New(mem.Options{Appends: appends, CreateOnAppend: oneShot})
		s.plans[i] = faulty.NewPlan(s.random.Uint64())
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: faulty.Wrap(s.stores[i], s.plans[i])})
	}
	var err error
	s.bucket, err = quorum.New(zones, quorum.Options{Quorum: quorumSize, MaxStragglerBytes: int64(1000 + s.intN(100_000))})
	require.NoError(s.t, err)
	opener := &appender.Opener{Bucket: s.bucket, Identity: identity, Logger: slog.New(slog.DiscardHandler)}
	objects := pool.New(pool.Options[appender.Object]{
		Load: opener.Open, Discard: opener.Discard, MinDepth: 1 + s.intN(3), LoadConcurrency: 1 + s.intN(8),
		MaxItemAge: time.Second + s.duration(20*time.Second),
	})
	s.Combiner, err = combine.New(combine.Options{
		Identity: identity,
		Writers:  1 + s.intN(4), Interval: s.duration(15 * ms), BackgroundInterval: 1 + s.duration(250*ms),
		MaxFrameBytes: int64(500 + s.intN(5000)),
		Appender: appender.Options{
			Objects: objects, Caps: s.bucket.Caps(),
			Rotation: appender.Rotation{Appends: 1 + s.intN(5), Bytes: int64(1 + s.intN(10_000)), Age: s.duration(time.Second) + 1},
		},
	})
	require.NoError(s.t, err)
	stopZones := run(s.t, func(ctx context.Context) { _ = s.bucket.Run(ctx) })
	stopPool := run(s.t, objects.Run)
	stopWriters := run(s.t, s.Run)
	return func() {
		stopWriters()
		stopPool()
		stopZones()
		require.NoError(s.t, s.bucket.Close())
	}
}

// injectFaults changes a zone's faults until ctx is done; then the zone is healthy.
func (s *schedule) injectFaults(ctx context.Context, p *faulty.Plan) {
	ops := []faulty.Op{faulty.Create, faulty.Append, faulty.CloseWriter, faulty.Read, faulty.List, faulty.Delete}
	for ctx.Err() == nil {
		f := faulty.Faults{Latency: faulty.Exponential(1 + s.duration(40*ms)), StuckFor: s.duration(4 * time.Second)}
		chances := []*float64{&f.Fail, &f.Torn, &f.LostAck, &f.Hang, &f.DropResponse, &f.Stuck}
		if chance, i := float64(s.intN(100))/100, s.intN(10); i < len(chances) {
			*chances[i] = chance
		}
		switch s.intN(4) {
		case 0:
			p.Outage(f)
		case 1:
			p.Set(f)
		default:
			p.Set(f, ops[s.intN(len(ops))])
		}
		select {
		case <-time.After(s.duration(time.Second)):
		case <-ctx.Done():
		}
		p.Recover()
	}
	p.Set(faulty.Faults{})
}

func (s *schedule) sections() []frame.Section {
	var sections []frame.Section
	for range 1 + s.intN(3) {
		sections = append(sections, section(int(s.nextID.Add(1)), 1+s.intN(1+s.intN(3000))))
	}
	return sections
}

func (s *schedule) uploadOnce() {
	ctx, cancel := context.WithTimeout(s.t.Context(), s.duration(3*time.Second))
	defer cancel()
	if s.intN(5) == 0 {
		defer time.AfterFunc(s.duration(100*ms), cancel).Stop()
	}
	sections := s.sections()
	result, err := s.Copy(ctx, sections, combine.Urgency(s.intN(2)))
	deadline, _ := ctx.Deadline()
	assert.LessOrEqual(s.t, time.Now(), deadline, "Copy returned after its deadline")
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.failed++
		return
	}
	s.acked = append(s.acked, ackedUpload{result, sections})
}

// checkRecovery checks that uploads and reads succeed after the buckets have recovered.
func (s *schedule) checkRecovery() {
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
	defer cancel()
	sections := s.sections()
	result, err := s.Copy(ctx, sections, combine.Awaited)
	if !assert.NoError(s.t, err, "upload after recovery") {
		return
	}
	s.acked = append(s.acked, ackedUpload{result, sections})
	// With one bucket down, everything acknowledged is still readable.
	s.plans[s.intN(zoneCount)].Outage(faulty.Faults{Hang: 1})
	for _, a := range s.acked {
		x := a.result.Extent
		got, err := s.bucket.ReadValid(ctx, name(a.result), int(x.Length), x.Position, func(b []byte) error {
			_, err := frame.Decode(b)
			return err
		})
		if assert.NoError(s.t, err) {
			checkFrame(s.t, got, a.result, a.sections...)
		}
	}
	for _, p := range s.plans {
		p.Recover()
	}
}

func (s *schedule) checkStored(a ackedUpload) {
	replicas := 0
	for _, store := range s.stores {
		b := make([]byte, a.result.Extent.Length)
		if err := store.ReadAt(s.t.Context(), name(a.result), b, a.result.Extent.Position); err != nil {
			continue
		}
		if _, err := frame.Decode(b); err != nil {
			continue // Torn.
		}
		checkFrame(s.t, b, a.result, a.sections...)
		replicas++
	}
	require.GreaterOrEqual(s.t, replicas, quorumSize, "replicas of the acknowledged extent %v", a.result.Extent)
}
