package pool_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/pool"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const ms = time.Millisecond

var errBoom = errors.New("boom")

// source makes numbered items and counts them.
type source struct {
	// outcome returns the latency and the error of the n-th load, from 0. Default: 80 ms, no error.
	outcome func(n int) (time.Duration, error)

	mu                      sync.Mutex
	loads, running, highest int
	created                 map[int]time.Time
	discarded               map[int]int
}

func taking(d time.Duration) *source {
	return &source{outcome: func(int) (time.Duration, error) { return d, nil }}
}

func (s *source) load(ctx context.Context) (int, error) {
	s.mu.Lock()
	n, started := s.loads, time.Now()
	s.loads++
	s.running++
	s.highest = max(s.highest, s.running)
	latency, err := 80*ms, error(nil)
	if s.outcome != nil {
		latency, err = s.outcome(n)
	}
	s.mu.Unlock()
	select {
	case <-time.After(latency):
	case <-ctx.Done():
		err = ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	if err == nil {
		s.created[n] = started
	}
	return n, err
}

func (s *source) discard(_ context.Context, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.discarded[n]++
}

// queue is a running queue. stop closes it and waits for its end.
type queue struct {
	*pool.LoadingQueue[int]
	stop func()
}

// run runs a queue in the test's bubble until the test ends. Load defaults to that of s.
func run(t *testing.T, s *source, opts pool.Options[int]) queue {
	s.created, s.discarded = map[int]time.Time{}, map[int]int{}
	opts.Discard = s.discard
	if opts.Load == nil {
		opts.Load = s.load
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	q := queue{pool.New(opts), func() { cancel(); running.Wait() }}
	running.Go(func() { q.Run(ctx) })
	t.Cleanup(q.stop)
	return q
}

// get returns an item and the time that it waited. It may be called from any goroutine.
func get(t *testing.T, q queue) (int, time.Duration) {
	t.Helper()
	requested := time.Now()
	v, err := q.Get(t.Context())
	assert.NoError(t, err)
	return v, time.Since(requested)
}

// drain calls Get n times, with a pause after each, and returns the times that they waited.
func drain(t *testing.T, q queue, n int, pause time.Duration) []time.Duration {
	waits := make([]time.Duration, n)
	for i := range waits {
		_, waits[i] = get(t, q)
		time.Sleep(pause)
	}
	return waits
}

func TestSteadyDrainNeverWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, &source{}, pool.Options[int]{})
		var waits []time.Duration
		for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); {
			_, wait := get(t, q)
			waits = append(waits, wait)
			time.Sleep(10*ms - wait%(10*ms))
		}
		require.Zero(t, slices.Max(waits[100:]), "the longest wait after warm-up")
		require.LessOrEqual(t, float64(q.Stats().Loaded)/float64(len(waits)), 1.2, "loads per Get")
		require.LessOrEqual(t, q.Stats().Target, 64, "with 8 Gets per load")
	})
}

// Gets at random times, as from many writers, and loads of very different durations.
func TestUnsteadyDrainRarelyWaits(t *testing.T) {
	random := seeded(t)
	synctest.Test(t, func(t *testing.T) {
		latencies := rand.New(rand.NewPCG(random.Uint64(), 0))
		q := run(t, &source{outcome: func(int) (time.Duration, error) {
			return 40*ms + time.Duration(latencies.ExpFloat64()*float64(40*ms)), nil
		}}, pool.Options[int]{LoadConcurrency: 32})
		waits := make([]time.Duration, 30_000)
		for i := range waits {
			time.Sleep(time.Duration(random.ExpFloat64() * float64(10*ms)))
			_, waits[i] = get(t, q)
		}
		waits = waits[300:]
		slices.Sort(waits)
		require.LessOrEqual(t, waits[len(waits)*99/100], ms, "p99")
		require.LessOrEqual(t, float64(q.Stats().Loaded)/float64(q.Stats().Acquired), 1.2, "loads per Get")
	})
}

func TestRepeatedBurstDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, &source{}, pool.Options[int]{LoadConcurrency: 64})
		var waits []time.Duration
		for range 3 {
			time.Sleep(3 * time.Second)
			waits = drain(t, q, 100, ms) // 100 ms at 1,000/s.
		}
		require.Zero(t, slices.Max(waits), "the longest wait of the third burst")
	})
}

func TestIdleHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &source{}
		q := run(t, s, pool.Options[int]{MaxItemAge: time.Minute, MinDepth: 3})
		time.Sleep(time.Second)
		for second := range 3600 {
			require.GreaterOrEqual(t, q.Stats().Depth, 3, "after %d seconds", second)
			time.Sleep(time.Second)
		}
		synctest.Wait()
		require.LessOrEqual(t, s.loads, 3*(1+60), "3 per minute after the first 3")
	})
}

func TestSurplusOfABurstIsNotReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, &source{}, pool.Options[int]{MaxItemAge: time.Minute})
		drain(t, q, 1000, 10*ms)
		require.GreaterOrEqual(t, q.Stats().Depth, 8, "at the end of the burst")
		time.Sleep(10 * time.Minute)
		require.LessOrEqual(t, q.Stats().Depth, 2*4)
		require.Equal(t, 4, q.Stats().Target)
	})
}

func TestFailingLoadBacksOffAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var healed atomic.Bool
		s := &source{outcome: func(int) (time.Duration, error) {
			if healed.Load() {
				return ms, nil
			}
			return ms, errBoom
		}}
		q := run(t, s, pool.Options[int]{})
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
		defer cancel()
		_, err := q.Get(ctx)
		require.ErrorIs(t, err, errBoom)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		synctest.Wait()
		require.True(t, 30 <= s.loads && s.loads <= 140, "%d loads in a minute, want one or two per second", s.loads)
		require.ErrorIs(t, q.Stats().LastError, errBoom)
		require.EqualValues(t, s.loads-q.Stats().Loading, q.Stats().LoadErrors)
		healed.Store(true)
		_, wait := get(t, q)
		require.LessOrEqual(t, wait, 1100*ms)
		time.Sleep(100 * ms)
		require.GreaterOrEqual(t, q.Stats().Depth, 4, "soon after the recovery")
	})
}

// Loads that fail together count as one failure: a short outage must not lead to a long backoff.
func TestLoadsThatFailTogetherCountOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, &source{outcome: func(n int) (time.Duration, error) {
			if n < 16 {
				return 80 * ms, errBoom
			}
			return 80 * ms, nil
		}}, pool.Options[int]{MinDepth: 16})
		_, wait := get(t, q)
		require.LessOrEqual(t, wait, (80+20+80)*ms)
	})
}

// Waiting Gets are not future demand, so MaxDepth does not delay their loads.
func TestEachWaiterHasALoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, &source{}, pool.Options[int]{MinDepth: 1, MaxDepth: 1, LoadConcurrency: 16})
		began := time.Now()
		var all sync.WaitGroup
		for range 16 {
			all.Go(func() { get(t, q) })
		}
		all.Wait()
		require.Equal(t, 80*ms, time.Since(began), "the duration of one load")
	})
}

func TestItemExpiresAtMaxAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &source{}
		q := run(t, s, pool.Options[int]{MaxItemAge: time.Minute})
		var all sync.WaitGroup
		for range 50 { // Some before the queue's own timer, some after.
			all.Go(func() {
				time.Sleep(time.Minute)
				v, _ := get(t, q)
				s.mu.Lock()
				defer s.mu.Unlock()
				assert.Less(t, time.Since(s.created[v]), time.Minute)
			})
		}
		all.Wait()
	})
}

func TestItemExpiresDuringLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &source{outcome: func(n int) (time.Duration, error) {
			if n == 0 {
				return 2 * time.Minute, nil
			}
			return 80 * ms, nil
		}}
		load := func(ctx context.Context) (int, error) { return s.load(context.WithoutCancel(ctx)) }
		v, _ := get(t, run(t, s, pool.Options[int]{Load: load, MaxItemAge: time.Minute, LoadConcurrency: 1}))
		synctest.Wait() // The discard has its own goroutine.
		require.NotZero(t, v, "item 0 had already expired when its load completed")
		require.Equal(t, 1, s.discarded[0])
	})
}

// A third of the loads fail; the others must still keep up with the Gets.
func TestSomeLoadsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, &source{outcome: func(n int) (time.Duration, error) {
			if n%3 == 0 {
				return 80 * ms, errBoom
			}
			return 80 * ms, nil
		}}, pool.Options[int]{LoadConcurrency: 32})
		require.Zero(t, slices.Max(drain(t, q, 3000, 10*ms)[301:]), "the longest wait after warm-up")
	})
}

func TestHungLoadsDoNotStopTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, &source{outcome: func(n int) (time.Duration, error) {
			if n%20 == 0 {
				return time.Hour, nil
			}
			return 80 * ms, nil
		}}, pool.Options[int]{LoadConcurrency: 64})
		require.Zero(t, slices.Max(drain(t, q, 3000, 10*ms)[301:]), "the longest wait after warm-up")
		require.ErrorIs(t, q.Stats().LastError, context.DeadlineExceeded)
	})
}

func TestGetsAreServedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, taking(time.Second), pool.Options[int]{LoadConcurrency: 1})
		served := make(chan int)
		for i := range 20 {
			go func() {
				v, _ := get(t, q)
				assert.Equal(t, i, v)
				served <- i
			}()
			synctest.Wait()
		}
		for i := range 20 {
			assert.Equal(t, i, <-served)
		}
	})
}

func TestGetHonoursContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, taking(time.Second), pool.Options[int]{LoadConcurrency: 1, MinDepth: 1})
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		requested := time.Now()
		_, err := q.Get(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 100*ms, time.Since(requested))
		v, _ := get(t, q)
		require.Zero(t, v, "the canceled Get is not served: the first item is for the next one")
		require.Equal(t, time.Second, time.Since(requested))
		time.Sleep(5 * time.Second)
		_, err = q.Get(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded, "with an expired context")
	})
}

func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// From the fifth on, the loads ignore their context and end after the close.
		slow := make(chan struct{})
		s := &source{}
		load := func(ctx context.Context) (int, error) {
			v, err := s.load(context.WithoutCancel(ctx))
			if v >= 4 {
				<-slow
			}
			return v, err
		}
		q := run(t, s, pool.Options[int]{Load: load, LoadConcurrency: 4})
		drain(t, q, 2, 0)
		time.Sleep(time.Second)
		loading := q.Stats().Loading
		assert.Positive(t, loading)
		assert.Equal(t, 2, q.Stats().Depth)
		blocked := make(chan error)
		for range 3 { // Two Gets receive the ready items.
			go func() {
				_, err := q.Get(t.Context())
				blocked <- err
			}()
		}
		assert.NoError(t, errors.Join(<-blocked, <-blocked))
		var stopped atomic.Bool
		go func() {
			q.stop()
			stopped.Store(true)
		}()
		assert.ErrorIs(t, <-blocked, pool.ErrClosed)
		_, err := q.Get(t.Context())
		assert.ErrorIs(t, err, pool.ErrClosed)
		synctest.Wait()
		assert.False(t, stopped.Load(), "Run returned before its loads")
		close(slow)
		q.stop()
		require.GreaterOrEqual(t, len(s.discarded), loading, "the items that were being loaded")
		for v, times := range s.discarded {
			require.Equal(t, 1, times, "discards of item %d", v)
		}
	})
}

// For any schedule of loads, failures and Gets: no item is too old, the number of loads is limited, and every item is
// either handed out or discarded, exactly once.
func TestAnySchedule(t *testing.T) {
	random := seeded(t)
	for range sim.Size(50, 300) {
		seed := random.Uint64()
		synctest.Test(t, func(t *testing.T) { anySchedule(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func anySchedule(t *testing.T, random *rand.Rand) {
	var mu sync.Mutex
	below := func(n time.Duration) time.Duration {
		mu.Lock()
		defer mu.Unlock()
		return time.Duration(random.Int64N(int64(n)))
	}
	maxAge := 100*ms + below(5*time.Second)
	failing := below(100)
	s := &source{outcome: func(int) (time.Duration, error) {
		latency := below(1 + below(400*ms))
		if below(100) < failing {
			return latency, errBoom
		}
		return latency, nil
	}}
	opts := pool.Options[int]{
		MaxItemAge: maxAge, LoadConcurrency: 1 + int(below(8)),
		MinDepth: 1 + int(below(5)), MaxDepth: 5 + int(below(20)),
	}
	q := run(t, s, opts)
	used := map[int]int{}
	var all sync.WaitGroup
	for range 1 + below(8) {
		pause := 1 + below(300*ms)
		all.Go(func() {
			for range below(100) {
				ctx, cancel := context.WithTimeout(t.Context(), below(time.Second))
				v, err := q.Get(ctx)
				cancel()
				if err == nil {
					s.mu.Lock()
					used[v]++
					assert.Less(t, time.Since(s.created[v]), maxAge)
					s.mu.Unlock()
				}
				time.Sleep(below(pause))
			}
		})
	}
	if below(2) == 0 {
		all.Wait()
	}
	q.stop()
	all.Wait()
	require.LessOrEqual(t, s.highest, opts.LoadConcurrency, "concurrent loads")
	for v := range s.created {
		require.Equal(t, 1, used[v]+s.discarded[v], "item %d, handed out %d times", v, used[v])
	}
	st := q.Stats()
	require.Equal(t, pool.Stats{
		Loaded: uint64(len(s.created)), Acquired: uint64(len(used)), AcquiredWarm: st.AcquiredWarm,
		DiscardedExpired: st.DiscardedExpired, DiscardedClosed: uint64(len(s.discarded)) - st.DiscardedExpired,
		LoadErrors: st.LoadErrors, LastError: st.LastError,
	}, st)
}

func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg := prometheus.NewPedanticRegistry()
		s := &source{}
		q := run(t, s, pool.Options[int]{Registerer: reg, MaxItemAge: time.Minute})
		time.Sleep(61 * time.Second)
		get(t, q)
		time.Sleep(time.Second)
		q.stop()
		families, err := reg.Gather()
		require.NoError(t, err)
		got := map[string]float64{}
		for _, f := range families {
			for _, m := range f.GetMetric() {
				name := f.GetName()
				for _, l := range m.GetLabel() {
					name += " " + l.GetValue()
				}
				got[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
			}
		}
		require.Equal(t, map[string]float64{
			"walbridge_pool_depth": 0, "walbridge_pool_wait_seconds": 1,
		}, got)
		loaded := uint64(len(s.created))
		require.Equal(t, pool.Stats{Loaded: loaded, Acquired: 1, AcquiredWarm: 1, DiscardedExpired: 4, DiscardedClosed: loaded - 5}, q.Stats())
	})
}

func seeded(t *testing.T) *rand.Rand { return rand.New(rand.NewPCG(sim.Seed(t), 0)) }

// With OnDemand, a queue that is never used loads nothing.
func TestOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := run(t, &source{}, pool.Options[int]{OnDemand: true, MinDepth: 3})
		time.Sleep(time.Hour)
		require.Zero(t, q.Stats())
		get(t, q)
		time.Sleep(time.Second)
		require.GreaterOrEqual(t, q.Stats().Depth, 3)
	})
}
