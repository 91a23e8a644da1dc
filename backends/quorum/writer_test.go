package quorum

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/faulty"
)

const (
	a = iota
	b
	c
)

func TestAckAtQuorum(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[b].Set(takes(10*ms), faulty.Append)
		z.plans[c].Set(takes(time.Second), faulty.Append)
		w := z.create("x")
		time.Sleep(100 * ms)
		took(t, 10*ms, func() { mustAppend(t, w, frame(1)) })
		z.wantStored(a, "x", 1)
		z.wantStored(b, "x", 1)
		z.wantStored(c, "x")
		require.EqualValues(t, len(frame(1)), z.zoneStatus("c").StragglerBytes)
		require.EqualValues(t, 1, z.zoneStatus("c").StragglerOps)
		took(t, 0, func() { mustClose(t, w) })
		time.Sleep(2 * time.Second)
		z.wantStored(c, "x", 1)
		require.EqualValues(t, 0, z.zoneStatus("c").StragglerBytes)
		z.wantMetric(0, "under_replicated_frames_total")
		z.wantMetric(1, "closes_total", "c", "ok")
	})
}

func TestCreateAtQuorum(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(hangs, faulty.Create)
		z.plans[b].Set(takes(10*ms), faulty.Create)
		took(t, 10*ms, func() { mustClose(t, z.create("x")) })
	})
}

// An append that can no longer reach a quorum does not wait for the remaining zones.
func TestLostEarly(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		w := z.create("x")
		z.plans[a].Set(dead, faulty.Append)
		z.plans[b].Set(faulty.Faults{Torn: 1, Latency: faulty.Constant(5 * ms)}, faulty.Append)
		z.plans[c].Set(hangs, faulty.Append)
		took(t, 5*ms, func() { wantUnknownOutcome(t, appendTo(t.Context(), w, frame(1))) })
		took(t, 0, func() { require.ErrorIs(t, appendTo(t.Context(), w, frame(2)), backends.ErrClosed) })
		mustClose(t, w)
		z.wantMetric(0, "under_replicated_frames_total")
	})
}

// A zone that ignores its ctx cancellation delays the decision at most by its timeout and the grace.
func TestStuckZoneTimesOut(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		w := z.create("x")
		z.plans[a].Set(hangs, faulty.Append)
		z.plans[b].Set(faulty.Faults{Stuck: 1, StuckFor: 4 * time.Second}, faulty.Append)
		took(t, 2250*ms, func() { wantUnknownOutcome(t, appendTo(t.Context(), w, frame(1))) })
		mustClose(t, w)
		require.EqualValues(t, 1, z.zoneStatus("b").StuckOps)
		z.wantMetric(1, "abandoned_replicas_total", "a", "timeout")
		z.wantMetric(1, "abandoned_replicas_total", "b", "timeout")
		time.Sleep(2 * time.Second)
		require.EqualValues(t, 0, z.zoneStatus("b").StuckOps)
		require.EqualValues(t, 0, z.zoneStatus("b").StragglerBytes)
	})
}

func TestAppendCanceled(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		w := z.create("x")
		z.plans[a].Set(takes(time.Second), faulty.Append)
		z.plans[b].Set(takes(time.Second), faulty.Append)
		ctx := backendtest.Within(t, 100*ms)
		took(t, 100*ms, func() { require.ErrorIs(t, appendTo(ctx, w, frame(1)), context.DeadlineExceeded) })
		require.ErrorIs(t, appendTo(t.Context(), w, frame(2)), backends.ErrClosed)
		mustClose(t, w)
		time.Sleep(time.Second)
		z.wantStored(a, "x", 1) // it was in progress
		z.wantMetric(0, "under_replicated_frames_total")
	})
}

func TestCreateCanceled(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(takes(time.Second), faulty.Create)
		z.plans[b].Set(hangs, faulty.Create)
		_, err := z.Create(backendtest.Within(t, 100*ms), "x")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		time.Sleep(3 * time.Second)
		require.Equal(t, 1, z.plans[a].Count(faulty.CloseWriter), "closes of the Writer that zone a opened late")
	})
}

// A zone that is still busy with a frame when the next one comes gets no more frames.
func TestLag(t *testing.T) {
	inBubble(t, Options{MaxLag: -1}, func(t *testing.T, z *cluster) {
		w := z.create("x")
		time.Sleep(time.Second)
		z.plans[c].Set(takes(6*ms), faulty.Append)
		for n := range 3 {
			mustAppend(t, w, frame(n))
			if n > 0 {
				time.Sleep(time.Second)
			}
		}
		mustClose(t, w)
		z.wantStored(a, "x", 0, 1, 2)
		z.wantStored(b, "x", 0, 1, 2)
		z.wantStored(c, "x", 0)
		z.wantMetric(1, "abandoned_replicas_total", "c", "lag")
		z.wantMetric(2, "under_replicated_frames_total") // its first one
	})
}

func TestMaxLag(t *testing.T) {
	inBubble(t, Options{MaxLag: 5 * ms}, func(t *testing.T, z *cluster) {
		w := z.create("x")
		time.Sleep(time.Second)
		z.plans[c].Set(takes(9*ms), faulty.Append)
		mustAppend(t, w, frame(0))
		// It waits only the 4 ms that c needs.
		took(t, 9*ms, func() { mustAppend(t, w, frame(1)) })
		time.Sleep(time.Second)
		z.plans[c].Set(hangs, faulty.Append)
		mustAppend(t, w, frame(2))
		time.Sleep(2 * ms)
		// c may lag 5 ms, and 2 have passed.
		took(t, 8*ms, func() { mustAppend(t, w, frame(3)) })
		took(t, 5*ms, func() { mustAppend(t, w, frame(4)) })
		mustClose(t, w)
		z.wantStored(c, "x", 0, 1)
		z.wantMetric(1, "abandoned_replicas_total", "c", "lag")
	})
}

// A zone that opens late can join, but not after the first append.
func TestLateOpening(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[c].Set(takes(50*ms), faulty.Create)
		early, late := z.create("early"), z.create("late")
		mustAppend(t, early, frame(1))
		time.Sleep(100 * ms)
		mustAppend(t, early, frame(2))
		mustAppend(t, late, frame(1))
		time.Sleep(100 * ms)
		mustClose(t, early)
		mustClose(t, late)
		z.wantStored(b, "early", 1, 2)
		z.wantStored(c, "early") // it was created, and stays empty
		z.wantStored(c, "late", 1)
		z.wantMetric(2, "under_replicated_frames_total")
	})
}

// A Writer with too few zones left fails without contacting them.
func TestTooFewLeft(t *testing.T) {
	inBubble(t, Options{MaxLag: -1}, func(t *testing.T, z *cluster) {
		w := z.create("x")
		time.Sleep(100 * ms)
		z.plans[b].Set(faulty.Faults{Torn: 1}, faulty.Append)
		mustAppend(t, w, frame(1)) // by a and c
		z.plans[c].Set(dead, faulty.Append)
		wantUnknownOutcome(t, appendTo(t.Context(), w, frame(2)))
		time.Sleep(10 * ms) // a does its part
		before := z.plans[a].Count(faulty.Append)
		require.ErrorIs(t, appendTo(t.Context(), w, frame(3)), backends.ErrClosed)
		mustClose(t, w)
		time.Sleep(10 * ms)
		require.Equal(t, before, z.plans[a].Count(faulty.Append))
		z.wantStored(a, "x", 1, 2)
		z.wantStored(c, "x", 1)
	})
}

// A hung zone costs nothing, is skipped while it is down, and recovers automatically.
func TestBreaker(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.running(t)
		z.plans[c].Outage(hangs)
		for i := range 400 {
			w := z.create(fmt.Sprintf("dead/%d", i))
			time.Sleep(20 * ms) // in the pool
			took(t, 5*ms, func() { mustAppend(t, w, frame(i)) })
			mustClose(t, w)
		}
		before := z.plans[c].Count(faulty.Create)
		z.wantDown(c, true)
		z.wantDown(a, false)
		z.wantMetric(1, "breaker_open", "c")
		for i := range 100 {
			z.put(fmt.Sprintf("down/%d", i), frame(i))
		}
		require.LessOrEqual(t, z.plans[c].Count(faulty.Create)-before, 1, "only a probe may create an object")
		require.EqualValues(t, 0, z.zoneStatus("c").StragglerBytes)
		time.Sleep(10 * time.Second)
		z.plans[c].Recover()
		time.Sleep(3300 * ms) // a probe may have just started to hang: 2 s, the interval, and a probe
		require.NoError(t, z.wantDown(c, false).LastError)
		z.put("back", frame(1))
		time.Sleep(time.Second)
		z.wantStored(c, "back", 1)
		require.Empty(t, maps.Collect(z.real[c].List(t.Context(), probeDir)))
	})
}

// A zone recovers if writes succeed, even if deletes fail.
func TestZoneRecoversWithoutDeletes(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.running(t)
		z.breakZone(c, 10)
		z.plans[c].Recover()
		z.plans[c].Set(hangs, faulty.Delete)
		time.Sleep(4 * time.Second)
		z.wantDown(c, false)
	})
}

// Without Run, a zone that is down is tried with real writes.
func TestBreakerWithoutRun(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.breakZone(c, 10)
		z.wantDown(c, true)
		z.plans[c].Recover()
		z.put("early", frame(1))
		time.Sleep(time.Second)
		z.put("late", frame(1))
		time.Sleep(time.Second)
		z.wantStored(c, "early")
		z.wantStored(c, "late", 1)
		z.wantDown(c, false)
	})
}

// Only appends prove a zone healthy: one that opens, closes and reads but stores nothing goes down.
func TestBreakerEvidence(t *testing.T) {
	inBubble(t, Options{Local: "c"}, func(t *testing.T, z *cluster) {
		z.put("old", frame(1))
		time.Sleep(time.Second)
		z.plans[c].Set(dead, faulty.Append)
		for i := range 5 {
			z.wantDown(0, false)
			z.put(fmt.Sprintf("x/%d", i), frame(i))
			require.NoError(t, z.ReadAt(t.Context(), "old", make([]byte, 5), 0))
			time.Sleep(100 * ms)
		}
		require.Equal(t, "c", z.wantDown(0, true).Name)
	})
}

// Zones that are down are tried if there is no quorum without them.
func TestAllBreakersOpen(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		for i := range 3 {
			z.plans[i].Outage(dead)
		}
		for i := range 10 {
			_, err := z.Create(t.Context(), fmt.Sprintf("dead/%d", i))
			wantUnknownOutcome(t, err)
		}
		synctest.Wait() // two zones are enough, and the third one fails, too
		for i := range 3 {
			z.wantDown(i, true)
		}
		z.plans[b].Recover()
		z.plans[c].Recover()
		z.put("x", frame(1))
		z.wantStored(b, "x", 1)
		z.wantStored(c, "x", 1)
	})
}

// If a zone went down after an object was pre-warmed, appends skip it, unless there is no quorum without it.
func TestBrokenSincePreWarmed(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		first, second := z.create("first"), z.create("second")
		time.Sleep(time.Second)
		z.breakZone(c, 10)
		z.plans[c].Recover()
		appends, abandoned := z.plans[c].Count(faulty.Append), z.metric("abandoned_replicas_total", "c", "breaker")
		mustAppend(t, first, frame(1))
		require.Equal(t, appends, z.plans[c].Count(faulty.Append), "appends while the circuit breaker is open")
		z.wantMetric(abandoned+1, "abandoned_replicas_total", "c", "breaker")
		z.plans[a].Set(dead, faulty.Append)
		mustAppend(t, second, frame(1)) // a fails, so c is tried
		z.wantStored(c, "second", 1)
		mustClose(t, first)
		mustClose(t, second)
	})
}

// A store that never returns and ignores its ctx blocks a limited number of goroutines and bytes.
func TestStuckZone(t *testing.T) {
	const limit = 20
	inBubble(t, Options{MaxOps: limit, BreakerFailures: 1 << 30}, func(t *testing.T, z *cluster) {
		z.plans[c].Set(faulty.Faults{Stuck: 1, StuckFor: time.Minute})
		for i := range 10 * limit {
			z.put(fmt.Sprint("x/", i), frame(i))
		}
		time.Sleep(3 * time.Second)
		require.Equal(t, limit, z.plans[c].Count(faulty.Create))
		require.Equal(t, limit, z.Status().Zones[c].StuckOps)
		require.Equal(t, limit, z.Status().Zones[c].StragglerOps)
		z.wantMetric(9*limit, "abandoned_replicas_total", "c", "busy")
		z.plans[c].Set(takes(0))
		time.Sleep(time.Minute)
		z.put("back", frame(1))
		time.Sleep(time.Second)
		z.wantStored(c, "back", 1)
		require.EqualValues(t, 0, z.zoneStatus("c").StuckOps)
	})
}

// The limit also holds if the hung zones are needed for a quorum.
func TestStuckQuorum(t *testing.T) {
	const limit = 20
	inBubble(t, Options{MaxOps: limit}, func(t *testing.T, z *cluster) {
		for _, i := range []int{b, c} {
			z.plans[i].Outage(faulty.Faults{Stuck: 1, StuckFor: 10 * time.Minute})
		}
		for i := range 2 * limit {
			_, err := z.Create(t.Context(), fmt.Sprint("x/", i))
			wantUnknownOutcome(t, err)
			_ = z.ReadAt(t.Context(), "y", nil, 0)
		}
		for _, i := range []int{b, c} {
			require.Equal(t, limit, z.Status().Zones[i].StuckOps)
			z.plans[i].Recover()
		}
		time.Sleep(10 * time.Minute)
	})
}

// The bytes held for a hung zone are limited; beyond the limit its replicas are abandoned.
func TestStragglerBytes(t *testing.T) {
	const size, limit = 100, 1000
	inBubble(t, Options{MaxStragglerBytes: limit, BreakerFailures: 1 << 30}, func(t *testing.T, z *cluster) {
		z.plans[c].Set(hangs, faulty.Append)
		for i := range 50 {
			w := z.create(fmt.Sprint("x/", i))
			time.Sleep(10 * ms)
			mustAppend(t, w, make([]byte, size))
			mustClose(t, w)
			require.LessOrEqual(t, z.Status().Zones[c].StragglerBytes, int64(limit))
		}
		require.Equal(t, limit/size, z.plans[c].Count(faulty.Append))
		z.wantMetric(50-limit/size, "abandoned_replicas_total", "c", "straggler_bytes")
		// A zone that is needed for the quorum is tried anyway: an append whose caller waits is not a straggler.
		z.plans[a].Outage(dead)
		z.plans[c].Set(takes(5*ms), faulty.Append)
		z.put("needed", frame(1))
		z.wantStored(c, "needed", 1)
		time.Sleep(3 * time.Second)
		require.EqualValues(t, 0, z.zoneStatus("c").StragglerBytes)
		z.wantMetric(limit/size, "abandoned_replicas_total", "c", "timeout")
		z.wantMetric(51, "under_replicated_frames_total") // the last one is missing in a
	})
}

// Appends that become stragglers together exceed the limit, and are then canceled.
func TestStragglerBytesCancel(t *testing.T) {
	inBubble(t, Options{MaxStragglerBytes: 150}, func(t *testing.T, z *cluster) {
		z.plans[c].Set(hangs, faulty.Append)
		first, second := z.create("first"), z.create("second")
		time.Sleep(time.Second)
		done := make(chan error, 2)
		for _, w := range []backends.Writer{first, second} {
			go func() { done <- appendTo(t.Context(), w, make([]byte, 100)) }()
		}
		require.NoError(t, errors.Join(<-done, <-done))
		synctest.Wait()
		require.EqualValues(t, 100, z.zoneStatus("c").StragglerBytes)
		z.wantMetric(1, "abandoned_replicas_total", "c", "straggler_bytes")
		mustClose(t, first)
		mustClose(t, second)
	})
}

// Close, then Delete leaves nothing, even in a zone that was late for both.
func TestDiscard(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[b].Set(takes(300*ms), faulty.Create)
		z.plans[c].Set(takes(200*ms), faulty.Append)
		w := z.create("x")
		time.Sleep(100 * ms)
		mustAppend(t, w, frame(1))
		unused := z.create("y")
		mustClose(t, unused)
		mustClose(t, w)
		deleted, err := z.Delete(t.Context(), []string{"x", "y"})
		require.NoError(t, err)
		require.Len(t, deleted, 2)
		time.Sleep(time.Second)
		for _, store := range z.real {
			require.Empty(t, maps.Collect(store.List(t.Context(), "")))
		}
	})
}

// A Close that hangs does not block the caller, and is counted.
func TestCloseHangs(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[c].Set(hangs, faulty.CloseWriter)
		w := z.create("x")
		took(t, 0, func() { mustClose(t, w) })
		require.ErrorIs(t, appendTo(t.Context(), w, frame(1)), backends.ErrClosed)
		time.Sleep(3 * time.Second)
		z.wantMetric(1, "closes_total", "c", "timeout")
		z.wantMetric(1, "closes_total", "a", "ok")
	})
}

// The Bucket's Close waits for operations in progress, and abandons hung ones.
func TestBucketClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := newCluster(t, Options{})
		z.plans[c].Set(takes(time.Second), faulty.Append)
		z.put("x", frame(1))
		require.NoError(t, z.Close())
		z.wantStored(c, "x", 1)
		_, err := z.Create(t.Context(), "y")
		require.Error(t, err)
		wantUnknownOutcome(t, z.ReadAt(t.Context(), "x", nil, 0))
		require.Error(t, z.Close(), "the second Close")
	})
	synctest.Test(t, func(t *testing.T) {
		z := newCluster(t, Options{})
		z.plans[c].Set(faulty.Faults{Stuck: 1, StuckFor: time.Minute}, faulty.Append)
		z.put("x", frame(1))
		took(t, 4500*ms, func() { require.Error(t, z.Close()) })
		time.Sleep(time.Minute)
	})
}

// Zones get the caller's own bytes, not copies.
func TestNotCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := frame(1)
		seen := make(chan *byte, 3)
		store := spy{appended: func(q []byte) { seen <- &q[0] }}
		z := newTest(t, Options{}, store, store, store)
		w := backendtest.MustCreate(t, z, "x")
		synctest.Wait()
		mustAppend(t, w, p)
		mustClose(t, w)
		require.NoError(t, z.Close())
		for range 3 {
			require.Same(t, &p[0], <-seen)
		}
	})
}
