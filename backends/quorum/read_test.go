package quorum

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
)

// withObject runs f with three zones that all have the object x with one frame.
func withObject(t *testing.T, opts Options, f func(t *testing.T, z *cluster)) {
	t.Helper()
	inBubble(t, 3, opts, func(t *testing.T, z *cluster) {
		z.put("x", frame(1))
		time.Sleep(time.Second)
		f(t, z)
	})
}

func (c *cluster) readX(ctx context.Context) ([]byte, error) {
	p := make([]byte, len(frame(1)))
	return p, c.ReadAt(ctx, "x", p, 0)
}

func wantRead(t *testing.T, d time.Duration, z *cluster) {
	t.Helper()
	var p []byte
	err := took(t, d, func() (err error) {
		p, err = z.readX(t.Context())
		return err
	})
	if err != nil || !bytes.Equal(p, frame(1)) {
		t.Errorf("read %q, %v", p, err)
	}
}

func wantReads(t *testing.T, z *cluster, want ...int) {
	t.Helper()
	var got []int
	for _, plan := range z.plans {
		got = append(got, plan.Count(faulty.Read))
	}
	if !slices.Equal(got, want) {
		t.Errorf("reads of the zones: %v, want %v", got, want)
	}
}

func TestReadLocal(t *testing.T) {
	withObject(t, Options{Local: "b"}, func(t *testing.T, z *cluster) {
		wantRead(t, 5*ms, z)
		wantReads(t, z, 0, 1, 0)
		z.wantMetric(1, "reads_total", "b", "ok")
		z.wantMetric(0, "hedged_reads_total")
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
		z.wantMetric(1, "hedged_reads_total")
		z.plans[b].Set(hangs, faulty.Read)
		wantRead(t, 45*ms, z)
		wantReads(t, z, 2, 2, 1)
		z.wantMetric(3, "hedged_reads_total")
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
		p, err := z.readX(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		clear(p)
		z.wantMetric(float64(len(p)), "straggler_bytes", "a")
		time.Sleep(time.Second)
		if !bytes.Equal(p, make([]byte, len(p))) {
			t.Errorf("a slow zone wrote %q", p)
		}
		z.wantMetric(0, "straggler_bytes", "a")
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
		if !z.Status().Zones[a].Down {
			t.Fatal("zone a is not down")
		}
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
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		wantError(t, took(t, 100*ms, func() error {
			_, err := z.readX(ctx)
			return err
		}), context.DeadlineExceeded)
		synctest.Wait()
		z.wantMetric(0, "straggler_bytes", "a") // reads that are no longer needed are canceled
		if err := z.Status().Zones[a].LastError; err != nil {
			t.Errorf("a canceled read was recorded as a zone failure: %v", err)
		}
	})
}

func TestReadValid(t *testing.T) {
	withObject(t, Options{}, func(t *testing.T, z *cluster) {
		corrupting := faulty.Faults{Corrupt: 1}
		read := func(want []byte) error {
			p, err := z.ReadValid(t.Context(), "x", len(want), 0, is(want))
			if err == nil && !bytes.Equal(p, frame(1)) {
				t.Errorf("read %q", p)
			}
			return err
		}
		right := frame(1)
		z.plans[a].Set(corrupting, faulty.Read)
		if err := read(right); err != nil {
			t.Error(err)
		}
		wantReads(t, z, 1, 1, 0)
		z.wantMetric(1, "reads_total", "a", "checksum")
		z.plans[b].Set(corrupting, faulty.Read)
		if err := read(right); err != nil {
			t.Error(err)
		}
		z.plans[c].Set(dead, faulty.Read)
		wantUnknownOutcome(t, read(right)) // c may have it
		z.plans[c].Set(corrupting, faulty.Read)
		wantError(t, read(right), backends.ErrChecksum)
		for i := range 3 {
			z.plans[i].Set(takes(0))
		}
		wantError(t, read(bytes.Repeat([]byte{1}, len(right))), backends.ErrChecksum)
		for _, status := range z.Status().Zones {
			if status.Down {
				t.Errorf("a checksum mismatch opened the circuit breaker of zone %s", status.Name)
			}
		}
	})
}

// If one zone lacks the bytes, another is read. If no quorum can have them, the read reports that they do not exist.
func TestReadAbsent(t *testing.T) {
	inBubble(t, 3, Options{MaxLag: -1}, func(t *testing.T, z *cluster) {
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
		wantError(t, z.ReadAt(t.Context(), "x", long, 0), backends.ErrRange)
		wantError(t, z.ReadAt(t.Context(), "y", long, 0), backends.ErrNotFound)
		z.plans[c].Outage(dead)
		wantError(t, z.ReadAt(t.Context(), "x", long, 0), backends.ErrRange)
		wantError(t, z.ReadAt(t.Context(), "y", long, 0), backends.ErrNotFound)
		z.plans[b].Outage(hangs)
		wantUnknownOutcome(t, z.ReadAt(t.Context(), "x", long, 0)) // both may have it
		wantUnknownOutcome(t, z.ReadAt(t.Context(), "y", long, 0))
		if _, err := z.readX(t.Context()); err == nil {
			t.Error("read succeeded although two zones are unresponsive and the third has no object")
		}
		z.plans[a].Outage(faulty.Faults{Fail: 1, Err: backends.ErrDenied})
		z.plans[b].Outage(faulty.Faults{Fail: 1, Err: backends.ErrDenied})
		z.plans[c].Outage(faulty.Faults{Fail: 1, Err: backends.ErrDenied})
		_, err := z.readX(t.Context())
		wantError(t, err, backends.ErrDenied)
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
				wantError(t, z.ReadAt(t.Context(), "x", make([]byte, 1), int64(len(frame(1)))), backends.ErrRange)
				wantError(t, z.ReadAt(t.Context(), "y", make([]byte, 1), 0), backends.ErrNotFound)
				if d := time.Since(start); d > most {
					t.Errorf("zone %d is dead: two reads of a missing range took %v, want at most %v", dead, d, most)
				}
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
			for i := range 3 {
				if i == back {
					continue
				}
				if _, err := z.real[i].Delete(t.Context(), []string{"x"}); err != nil {
					t.Fatal(err)
				}
			}
			z.plans[back].Outage(dead)
			for range 10 {
				if err := read(); err == nil {
					t.Fatal("read succeeded during the zone's outage")
				}
			}
			z.plans[back].Recover()
			time.Sleep(time.Second)
			for range 3 {
				if err := read(); err != nil {
					t.Errorf("zone %d has recovered: %v", back, err)
				}
			}
		})
	}
}

// Bytes that a quorum once had are found in the last zone that still has them.
func TestReadLastCopy(t *testing.T) {
	for last := range 3 {
		withObject(t, Options{}, func(t *testing.T, z *cluster) {
			for i := range 3 {
				if i == last {
					continue
				}
				if _, err := z.real[i].Delete(t.Context(), []string{"x"}); err != nil {
					t.Fatal(err)
				}
			}
			if p, err := z.readX(t.Context()); err != nil || !bytes.Equal(p, frame(1)) {
				t.Errorf("only zone %d has the object: read %q, %v", last, p, err)
			}
		})
	}
}

func (c *cluster) list(ctx context.Context, dir string) (map[string]int64, error) {
	sizes := make(map[string]int64)
	var last error
	for o, err := range c.List(ctx, dir) {
		if last != nil {
			c.t.Error("the listing continues after its error")
		}
		if last = err; err == nil {
			if _, twice := sizes[o.Name]; twice {
				c.t.Errorf("%s is listed twice", o.Name)
			}
			sizes[o.Name] = o.Size
			if o.DurableSize > o.Size {
				c.t.Errorf("%s: DurableSize exceeds Size: %+v", o.Name, o)
			}
		}
	}
	return sizes, last
}

func TestList(t *testing.T) {
	inBubble(t, 3, Options{MaxLag: -1}, func(t *testing.T, z *cluster) {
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
			var sizes map[string]int64
			if err := took(t, d, func() (err error) {
				sizes, err = z.list(t.Context(), "dir")
				return err
			}); err != nil {
				t.Error(err)
			}
			if len(sizes) != n {
				t.Errorf("%d objects listed, want %d", len(sizes), n)
			}
			for name, size := range sizes {
				if size != int64(len(frame(1))) {
					t.Errorf("%s is listed with size %d, want %d", name, size, len(frame(1)))
				}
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
		if len(sizes) != n {
			t.Errorf("%d objects listed of the one zone that lists, want %d", len(sizes), n)
		}
		z.plans[c].Set(hangs, faulty.List)
		wantUnknownOutcome(t, took(t, 30*time.Second, func() error {
			_, listErr := z.list(t.Context(), "dir")
			return listErr
		}))
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		_, err = z.list(ctx, "dir")
		wantError(t, err, context.DeadlineExceeded)
	})
}

// A zone that is known to be down does not delay listings.
func TestListWithoutDeadZone(t *testing.T) {
	withObject(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[b].Outage(dead)
		for i := range 5 {
			z.put(fmt.Sprintf("dead/%d", i), frame(i))
		}
		z.plans[b].Outage(hangs)
		if err := took(t, 5*ms, func() error { _, err := z.list(t.Context(), ""); return err }); err != nil {
			t.Error(err)
		}
		z.plans[c].Outage(dead)
		z.plans[b].Recover()
		if sizes, err := z.list(t.Context(), ""); err != nil || len(sizes) != 6 {
			t.Errorf("%d objects listed, %v, want 6, including the recovered zone's", len(sizes), err)
		}
	})
}

func TestDelete(t *testing.T) {
	inBubble(t, 3, Options{}, func(t *testing.T, z *cluster) {
		names := []string{"x", "y", "z", "never"}
		for _, name := range names[:3] {
			z.put(name, frame(1))
		}
		time.Sleep(time.Second)
		z.plans[c].Outage(dead)
		deleted, err := z.Delete(t.Context(), names)
		wantUnknownOutcome(t, err)
		if len(deleted) != 0 {
			t.Errorf("Delete confirmed %q while a zone was down", deleted)
		}
		z.wantStored(a, "x")
		z.wantStored(c, "x", 1)
		wantError(t, func() error { _, readErr := z.readX(t.Context()); return readErr }(), backends.ErrNotFound)
		z.plans[c].Recover()

		// A name is confirmed only if every zone has deleted it.
		z.plans[c].Set(faulty.Faults{Torn: 1, Err: backends.ErrThrottled}, faulty.Delete)
		confirmed := make(map[string]bool)
		for range 10 {
			deleted, err = z.Delete(t.Context(), names)
			wantError(t, err, backends.ErrThrottled)
			for _, name := range deleted {
				confirmed[name] = true
			}
			for _, name := range names[:3] {
				if confirmed[name] {
					z.wantStored(c, name)
				}
			}
		}
		if !confirmed["x"] {
			t.Error("a zone that is throttled makes no progress")
		}
		z.plans[c].Set(takes(5*ms), faulty.Delete)
		if deleted, err = z.Delete(t.Context(), names); err != nil || !slices.Equal(deleted, names) {
			t.Errorf("Delete = %q, %v", deleted, err)
		}

		z.plans[c].Set(hangs, faulty.Delete)
		ctx, cancel := context.WithTimeout(t.Context(), 100*ms)
		defer cancel()
		_, err = z.Delete(ctx, names)
		wantError(t, err, context.DeadlineExceeded)
		wantUnknownOutcome(t, took(t, 30*time.Second, func() error {
			_, err := z.Delete(t.Context(), names)
			return err
		}))
		// Delete does not wait for a zone that is down.
		z.plans[c].Outage(dead)
		for i := range 5 {
			z.put(fmt.Sprintf("dead/%d", i), frame(i))
		}
		z.plans[c].Outage(hangs)
		wantUnknownOutcome(t, took(t, 5*ms, func() error {
			_, err := z.Delete(t.Context(), names)
			return err
		}))
	})
}
