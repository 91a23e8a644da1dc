package quorum

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/faulty"
)

// withObject runs f with three zones that all have the object x with one frame.
func withObject(t *testing.T, opts Options, f func(t *testing.T, z *cluster)) {
	t.Helper()
	inBubble(t, opts, func(t *testing.T, z *cluster) {
		z.put("x", frame(1))
		time.Sleep(time.Second)
		f(t, z)
	})
}

func (c *cluster) readX(ctx context.Context) error {
	return c.ReadAt(ctx, "x", make([]byte, len(frame(1))), 0)
}

// keepOnly deletes x from all zones but one.
func (c *cluster) keepOnly(zone int) {
	for _, store := range slices.Delete(slices.Clone(c.real), zone, zone+1) {
		_, err := store.Delete(c.t.Context(), []string{"x"})
		require.NoError(c.t, err)
	}
}

func wantRead(t *testing.T, d time.Duration, z *cluster) {
	t.Helper()
	took(t, d, func() { backendtest.WantPrefix(t, z, "x", frame(1)) })
}

func wantReads(t *testing.T, z *cluster, want ...int) {
	t.Helper()
	for i, plan := range z.plans {
		require.Equal(t, want[i], plan.Count(faulty.Read), "reads of zone %d", i)
	}
}

func TestReadLocal(t *testing.T) {
	withObject(t, Options{Local: "b"}, func(t *testing.T, z *cluster) {
		wantRead(t, 5*ms, z)
		wantReads(t, z, 0, 1, 0)
	})
}

func TestReadFailover(t *testing.T) {
	withObject(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(faulty.Faults{Fail: 1, Latency: faulty.Constant(3 * ms)})
		z.plans[b].Set(faulty.Faults{Fail: 1, Latency: faulty.Constant(3 * ms)})
		wantRead(t, 11*ms, z)
		wantReads(t, z, 1, 1, 1)
	})
}

func TestReadHedged(t *testing.T) {
	withObject(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(takes(100*ms), faulty.Read)
		wantRead(t, 25*ms, z)
		wantReads(t, z, 1, 1, 0)
		z.plans[b].Set(hangs, faulty.Read)
		wantRead(t, 45*ms, z)
		wantReads(t, z, 2, 2, 1)
	})
	withObject(t, Options{HedgeDelay: -1}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(takes(100*ms), faulty.Read)
		wantRead(t, 100*ms, z)
		z.plans[a].Set(hangs, faulty.Read)
		wantRead(t, 1005*ms, z)
		z.plans[a].Set(faulty.Faults{Stuck: 1, StuckFor: time.Minute}, faulty.Read)
		wantRead(t, 1255*ms, z)
		time.Sleep(time.Minute)
	})
}

// A slow zone does not write into the caller's buffer after the read has returned.
func TestReadLoser(t *testing.T) {
	withObject(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(faulty.Faults{Stuck: 1, StuckFor: 100 * ms}, faulty.Read)
		p := make([]byte, len(frame(1)))
		require.NoError(t, z.ReadAt(t.Context(), "x", p, 0))
		clear(p)
		require.EqualValues(t, len(p), z.zoneStatus("a").StragglerBytes)
		time.Sleep(time.Second)
		require.Equal(t, make([]byte, len(p)), p)
		require.EqualValues(t, 0, z.zoneStatus("a").StragglerBytes)
	})
}

// Zones that are down are read last. A zone goes down even if only its reads hang.
func TestReadWithOpenBreaker(t *testing.T) {
	withObject(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[a].Outage(hangs)
		for range 5 {
			wantRead(t, 25*ms, z)
		}
		time.Sleep(2 * time.Second)
		z.wantDown(a, true)
		wantRead(t, 5*ms, z)
		wantReads(t, z, 5, 6, 0)
		z.plans[a].Recover()
		z.plans[b].Set(dead)
		z.plans[c].Set(dead)
		wantRead(t, 5*ms, z)
	})
}

func TestReadCanceled(t *testing.T) {
	withObject(t, Options{HedgeDelay: -1}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(hangs, faulty.Read)
		ctx := backendtest.Within(t, 100*ms)
		took(t, 100*ms, func() { require.ErrorIs(t, z.readX(ctx), context.DeadlineExceeded) })
		synctest.Wait()
		require.EqualValues(t, 0, z.zoneStatus("a").StragglerBytes) // reads that are no longer needed are canceled
		require.NoError(t, z.Status().Zones[a].LastError, "a canceled read is not a zone failure")
	})
}

func TestReadValid(t *testing.T) {
	var log strings.Builder
	withObject(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(t *testing.T, z *cluster) {
		corrupting := faulty.Faults{Corrupt: 1}
		read := func(want []byte) error {
			p, err := z.ReadValid(t.Context(), "x", len(want), 0, is(want))
			if err == nil {
				require.Equal(t, frame(1), p)
			}
			return err
		}
		right := frame(1)
		z.plans[a].Set(corrupting, faulty.Read)
		require.NoError(t, read(right))
		wantReads(t, z, 1, 1, 0)
		require.Contains(t, log.String(), `msg="corrupt data" zone=a`)
		z.plans[b].Set(corrupting, faulty.Read)
		require.NoError(t, read(right))
		z.plans[c].Set(dead, faulty.Read)
		wantUnknownOutcome(t, read(right)) // c may have it
		z.plans[c].Set(corrupting, faulty.Read)
		require.ErrorIs(t, read(right), backends.ErrChecksum)
		z.setAll(takes(0))
		require.ErrorIs(t, read(bytes.Repeat([]byte{1}, len(right))), backends.ErrChecksum)
		for i := range 3 {
			z.wantDown(i, false) // A checksum mismatch does not open the circuit breaker.
		}
	})
}

// If one zone lacks the bytes, another is read. If no quorum can have them, the read reports that they do not exist.
func TestReadAbsent(t *testing.T) {
	inBubble(t, Options{MaxLag: -1}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(dead, faulty.Create)
		w := z.create("x")
		time.Sleep(time.Second)
		mustAppend(t, w, frame(1))
		mustClose(t, w)
		wantRead(t, 10*ms, z)
		z.plans[b].Set(dead, faulty.Read)
		wantRead(t, 10*ms, z)

		long := make([]byte, 100)
		z.plans[b].Set(takes(0))
		require.ErrorIs(t, z.ReadAt(t.Context(), "x", long, 0), backends.ErrRange)
		require.ErrorIs(t, z.ReadAt(t.Context(), "y", long, 0), backends.ErrNotFound)
		z.plans[c].Outage(dead)
		require.ErrorIs(t, z.ReadAt(t.Context(), "x", long, 0), backends.ErrRange)
		require.ErrorIs(t, z.ReadAt(t.Context(), "y", long, 0), backends.ErrNotFound)
		z.plans[b].Outage(hangs)
		wantUnknownOutcome(t, z.ReadAt(t.Context(), "x", long, 0)) // both may have it
		wantUnknownOutcome(t, z.ReadAt(t.Context(), "y", long, 0))
		require.Error(t, z.readX(t.Context()), "two zones are unresponsive and the third has no object")
		for _, plan := range z.plans {
			plan.Outage(faulty.Faults{Fail: 1, Err: backends.ErrDenied})
		}
		require.ErrorIs(t, z.readX(t.Context()), backends.ErrDenied)
	})
}

// A read of bytes that no quorum has does not wait for a hung zone, wherever that is in the order.
func TestReadAbsentOfDeadZone(t *testing.T) {
	for dead := range 3 {
		withObject(t, Options{}, func(t *testing.T, z *cluster) {
			z.plans[dead].Outage(hangs)
			beyond := func(most time.Duration) {
				t.Helper()
				start := time.Now()
				require.ErrorIs(t, z.ReadAt(t.Context(), "x", make([]byte, 1), int64(len(frame(1)))), backends.ErrRange)
				require.ErrorIs(t, z.ReadAt(t.Context(), "y", make([]byte, 1), 0), backends.ErrNotFound)
				require.LessOrEqual(t, time.Since(start), most, "zone %d is dead", dead)
			}
			for range 5 {
				beyond(100 * ms)
			}
			time.Sleep(2 * time.Second) // Its reads time out until it is down.
			beyond(40 * ms)             // One read tries it again.
			beyond(20 * ms)
		})
	}
}

// A read-only process detects a recovered zone, even if it reads only missing objects from it.
func TestReadFromRecoveredZone(t *testing.T) {
	for back := range 3 {
		withObject(t, Options{}, func(t *testing.T, z *cluster) {
			var stores []backends.Bucket
			for i, real := range z.real {
				stores = append(stores, faulty.Wrap(real, z.plans[i]))
			}
			reader := newTest(t, Options{}, stores...)
			read := func() error { return reader.ReadAt(t.Context(), "x", make([]byte, len(frame(1))), 0) }
			z.keepOnly(back)
			z.plans[back].Outage(dead)
			for range 10 {
				require.Error(t, read(), "during the outage of zone %d", back)
			}
			z.plans[back].Recover()
			time.Sleep(time.Second)
			for range 3 {
				require.NoError(t, read(), "zone %d has recovered", back)
			}
		})
	}
}

// Bytes that a quorum once had are found in the last zone that still has them.
func TestReadLastCopy(t *testing.T) {
	for last := range 3 {
		withObject(t, Options{}, func(t *testing.T, z *cluster) {
			z.keepOnly(last)
			backendtest.WantPrefix(t, z, "x", frame(1))
		})
	}
}

func (c *cluster) list(ctx context.Context, dir string) (map[string]int64, error) {
	sizes := make(map[string]int64)
	var last error
	for o, err := range c.List(ctx, dir) {
		require.NoError(c.t, last, "the listing continues after its error")
		if last = err; err == nil {
			require.NotContains(c.t, sizes, o.Name, "listed twice")
			require.LessOrEqual(c.t, o.DurableSize, o.Size, o.Name)
			sizes[o.Name] = o.Size
		}
	}
	return sizes, last
}

func TestList(t *testing.T) {
	inBubble(t, Options{MaxLag: -1}, func(t *testing.T, z *cluster) {
		const n = 30
		for i := range n {
			z.plans[i%3].Set(faulty.Faults{Torn: 1}, faulty.Append) // each is complete in two zones
			w := z.create(fmt.Sprintf("dir/%d", i))
			time.Sleep(10 * ms)
			mustAppend(t, w, frame(1))
			mustClose(t, w)
			z.plans[i%3].Set(takes(5 * ms))
			time.Sleep(time.Second)
		}
		want := func(d time.Duration) {
			t.Helper()
			start := time.Now()
			sizes, err := z.list(t.Context(), "dir")
			require.NoError(t, err)
			require.Equal(t, d, time.Since(start))
			require.Len(t, sizes, n)
			for name, size := range sizes {
				require.EqualValues(t, len(frame(1)), size, name)
			}
		}
		want(5 * ms)
		z.plans[b].Set(faulty.Faults{Torn: 1}, faulty.List)
		want(5 * ms)
		for _, fault := range []faulty.Faults{hangs, {Stuck: 1, StuckFor: time.Minute}} {
			z.plans[b].Set(takes(5*ms), faulty.List)
			want(5 * ms)
			z.plans[b].Set(fault, faulty.List)
			for range 3 {
				want(2005 * ms)
			}
			want(5 * ms) // The next listing does not wait for that zone.
			time.Sleep(time.Minute)
		}

		z.plans[b].Set(dead, faulty.List)
		z.plans[c].Set(faulty.Faults{Torn: 1}, faulty.List)
		sizes, err := z.list(t.Context(), "dir")
		wantUnknownOutcome(t, err)
		require.Len(t, sizes, n, "the objects of the one zone that lists")
		z.plans[c].Set(hangs, faulty.List)
		took(t, 30*time.Second, func() { _, err = z.list(t.Context(), "dir") })
		wantUnknownOutcome(t, err)
		_, err = z.list(backendtest.Within(t, 100*ms), "dir")
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// A zone that is known to be down does not delay listings.
func TestListWithoutDeadZone(t *testing.T) {
	withObject(t, Options{}, func(t *testing.T, z *cluster) {
		z.breakZone(b, 5)
		z.plans[b].Outage(hangs)
		var err error
		took(t, 5*ms, func() { _, err = z.list(t.Context(), "") })
		require.NoError(t, err)
		z.plans[c].Outage(dead)
		z.plans[b].Recover()
		sizes, err := z.list(t.Context(), "")
		require.NoError(t, err)
		require.Len(t, sizes, 6, "including the recovered zone's")
	})
}

func TestDelete(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		names := []string{"x", "y", "z", "never"}
		for _, name := range names[:3] {
			z.put(name, frame(1))
		}
		time.Sleep(time.Second)
		z.plans[c].Outage(dead)
		deleted, err := z.Delete(t.Context(), names)
		wantUnknownOutcome(t, err)
		require.Empty(t, deleted)
		z.wantStored(a, "x")
		z.wantStored(c, "x", 1)
		require.ErrorIs(t, z.readX(t.Context()), backends.ErrNotFound)
		z.plans[c].Recover()

		// A name is confirmed only if every zone has deleted it.
		z.plans[c].Set(faulty.Faults{Torn: 1, Err: backends.ErrThrottled}, faulty.Delete)
		confirmed := make(map[string]bool)
		for range 10 {
			deleted, err = z.Delete(t.Context(), names)
			require.ErrorIs(t, err, backends.ErrThrottled)
			for _, name := range deleted {
				confirmed[name] = true
			}
			for _, name := range names[:3] {
				if confirmed[name] {
					z.wantStored(c, name)
				}
			}
		}
		require.True(t, confirmed["x"], "a zone that is throttled makes no progress")
		z.plans[c].Set(takes(5*ms), faulty.Delete)
		deleted, err = z.Delete(t.Context(), names)
		require.NoError(t, err)
		require.Equal(t, names, deleted)

		z.plans[c].Set(hangs, faulty.Delete)
		_, err = z.Delete(backendtest.Within(t, 100*ms), names)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		took(t, 30*time.Second, func() { _, err = z.Delete(t.Context(), names) })
		wantUnknownOutcome(t, err)
		// Delete does not wait for a zone that is down.
		z.breakZone(c, 5)
		z.plans[c].Outage(hangs)
		took(t, 5*ms, func() { _, err = z.Delete(t.Context(), names) })
		wantUnknownOutcome(t, err)
	})
}
