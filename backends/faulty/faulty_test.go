package faulty_test

import (
	"bytes"
	"context"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
)

func TestConformance(t *testing.T) {
	for name, o := range map[string]mem.Options{
		"appends": {},
		"like S3": {Appends: 1, MaxAppend: 1 << 20, CreateOnAppend: true},
	} {
		t.Run(name, func(t *testing.T) {
			backendtest.Run(t, func(*testing.T) backends.Bucket {
				return faulty.Wrap(mem.New(o), faulty.NewPlan(1))
			})
		})
	}
	t.Run("slow", func(t *testing.T) {
		backendtest.Run(t, func(*testing.T) backends.Bucket {
			plan := faulty.NewPlan(1)
			plan.Set(faulty.Faults{Latency: faulty.Uniform(0, 100*time.Microsecond)})
			return faulty.Wrap(mem.New(mem.Options{}), plan)
		})
	})
}

const (
	delay    = 3 * time.Millisecond
	deadline = time.Second
	stuckFor = time.Minute
)

// zone is a store with a content behind a Plan, and the same store without it.
type zone struct {
	backends.Bucket
	plan *faulty.Plan
	real *mem.Bucket
}

var content = bytes.Repeat([]byte("0123456789"), 10)

const name = "dir/object"

func newZone(t *testing.T) *zone {
	z := &zone{plan: faulty.NewPlan(7), real: mem.New(mem.Options{})}
	z.Bucket = faulty.Wrap(z.real, z.plan)
	for i := range 10 {
		backendtest.Put(t, z, fmt.Sprintf("dir/old%d", i), content)
	}
	return z
}

// outcome is a fault's effect on the caller and on the backend.
type outcome struct {
	faults faulty.Faults
	err    error
	took   time.Duration
	done   bool // all of the operation reached the store
}

var outcomes = map[string]outcome{
	"none":             {faulty.Faults{}, nil, delay, true},
	"fail":             {faulty.Faults{Fail: 1}, faulty.ErrInjected, delay, false},
	"sentinel":         {faulty.Faults{Fail: 1, Err: backends.ErrThrottled}, backends.ErrThrottled, delay, false},
	"lost ack":         {faulty.Faults{LostAck: 1}, faulty.ErrInjected, delay, true},
	"hang":             {faulty.Faults{Hang: 1}, context.DeadlineExceeded, deadline, false},
	"response dropped": {faulty.Faults{DropResponse: 1}, context.DeadlineExceeded, deadline, true},
	"stuck":            {faulty.Faults{Stuck: 1, StuckFor: stuckFor}, nil, delay + stuckFor, true},
	"too slow":         {faulty.Faults{Latency: faulty.Constant(time.Hour)}, context.DeadlineExceeded, deadline, false},
	"own timeout":      {faulty.Faults{Hang: 1, Timeout: 2 * delay}, context.DeadlineExceeded, 2 * delay, false},
}

// runWithFault runs run on a zone with o's fault injected into op, and checks the error and the time it takes.
func runWithFault(t *testing.T, op faulty.Op, run func(*testing.T, context.Context, *zone, outcome) error) {
	for name, o := range outcomes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				z := newZone(t)
				if o.faults.Latency == nil {
					o.faults.Latency = faulty.Constant(delay)
				}
				z.plan.Set(o.faults, op)
				start := time.Now()
				require.ErrorIs(t, run(t, backendtest.Within(t, deadline), z, o), o.err)
				require.Equal(t, o.took, time.Since(start))
			})
		})
	}
}

func TestAppend(t *testing.T) {
	runWithFault(t, faulty.Append, func(t *testing.T, ctx context.Context, z *zone, o outcome) error {
		w := backendtest.MustCreate(t, z, name)
		err := backendtest.Append(ctx, w, content)
		require.Equal(t, o.done, bytes.Equal(backendtest.Stored(t, z.real, name), content), "stored")
		if err != nil {
			z.plan.Set(faulty.Faults{})
			require.ErrorIs(t, backendtest.Append(t.Context(), w, content), backends.ErrClosed)
		}
		return err
	})
}

func TestCreate(t *testing.T) {
	runWithFault(t, faulty.Create, func(t *testing.T, ctx context.Context, z *zone, o outcome) error {
		w, err := z.Create(ctx, name)
		require.Equal(t, err == nil, w != nil, "returned a Writer")
		require.Equal(t, o.done, backendtest.Stored(t, z.real, name) != nil, "created")
		return err
	})
}

func TestRead(t *testing.T) {
	runWithFault(t, faulty.Read, func(t *testing.T, ctx context.Context, z *zone, _ outcome) error {
		p := make([]byte, len(content))
		err := z.ReadAt(ctx, "dir/old0", p, 0)
		if err == nil {
			require.Equal(t, content, p)
		}
		return err
	})
}

func TestList(t *testing.T) {
	runWithFault(t, faulty.List, func(t *testing.T, ctx context.Context, z *zone, o outcome) error {
		names, err := backendtest.Names(ctx, z, "dir")
		require.Equal(t, o.done, len(names) == 10, "listed %q", names)
		return err
	})
}

func TestDelete(t *testing.T) {
	runWithFault(t, faulty.Delete, func(t *testing.T, ctx context.Context, z *zone, o outcome) error {
		deleted, err := z.Delete(ctx, []string{"dir/old0"})
		require.Equal(t, o.done, backendtest.Stored(t, z.real, "dir/old0") == nil, "deleted")
		require.Equal(t, err == nil, len(deleted) == 1, "confirmed")
		return err
	})
}

// A CloseWriter releases the Writer, even if it fails.
func TestCloseWriter(t *testing.T) {
	runWithFault(t, faulty.CloseWriter, func(t *testing.T, ctx context.Context, z *zone, _ outcome) error {
		w := backendtest.MustCreate(t, z, name)
		err := w.Close(ctx)
		require.ErrorIs(t, backendtest.Append(t.Context(), w, content), backends.ErrClosed)
		return err
	})
}

func TestTorn(t *testing.T) {
	z := newZone(t)
	z.plan.Set(faulty.Faults{Torn: 1}, faulty.Append, faulty.List, faulty.Delete)
	lengths := map[int]bool{}
	for i := range 20 {
		name := fmt.Sprintf("torn/%d", i)
		require.ErrorIs(t, backends.Write(t.Context(), z, name, content), faulty.ErrInjected)
		got := backendtest.Stored(t, z.real, name)
		require.Less(t, len(got), len(content))
		require.True(t, bytes.HasPrefix(content, got), "stored %q", got)
		lengths[len(got)] = true
	}
	require.GreaterOrEqual(t, len(lengths), 5, "distinct lengths")

	listed, err := backendtest.Names(t.Context(), z, "dir")
	require.ErrorIs(t, err, faulty.ErrInjected)
	require.Less(t, len(listed), 10)

	names, err := backendtest.Names(t.Context(), z.real, "dir")
	require.NoError(t, err)
	deleted, err := z.Delete(t.Context(), names)
	require.ErrorIs(t, err, faulty.ErrInjected)
	require.Less(t, len(deleted), len(names))
	for _, name := range names {
		require.Equal(t, slices.Contains(deleted, name), backendtest.Stored(t, z.real, name) == nil, name)
	}
}

func TestCorrupt(t *testing.T) {
	z := newZone(t)
	sent := bytes.Clone(content)
	z.plan.Set(faulty.Faults{Corrupt: 1}, faulty.Append)
	w := backendtest.MustCreate(t, z, name)
	backendtest.MustAppend(t, w, sent)
	require.Equal(t, content, sent, "the caller's bytes")
	require.Equal(t, 1, differ(backendtest.Stored(t, z.real, name), content))
	require.ErrorIs(t, w.Append(t.Context(), sent, 0), backends.ErrChecksum)

	z.plan.Set(faulty.Faults{Corrupt: 1}, faulty.Read)
	p := make([]byte, len(content))
	require.NoError(t, z.ReadAt(t.Context(), "dir/old0", p, 0))
	require.Equal(t, 1, differ(p, content))
	backendtest.WantContent(t, z.real, "dir/old0", content)
}

// differ returns in how many bits a and b differ.
func differ(a, b []byte) (n int) {
	if len(a) != len(b) {
		return -1
	}
	for i := range a {
		n += bits.OnesCount8(a[i] ^ b[i])
	}
	return n
}

func TestLatencyDependsOnSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := newZone(t)
		z.plan.Set(faulty.Faults{Latency: faulty.Modeled(latency.Model{Base: time.Second, PerMB: time.Second})})
		start, p := time.Now(), make([]byte, 2e6)
		backendtest.Put(t, z, "dir/sized", p)
		require.Equal(t, 5*time.Second, time.Since(start), "three operations and 2 MB")
		require.NoError(t, z.ReadAt(t.Context(), "dir/sized", p[:1e6], 0))
		require.Equal(t, 7*time.Second, time.Since(start), "four operations and 3 MB")
	})
}

// A zone fails and later recovers, under load.
func TestOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := newZone(t)
		z.plan.Set(faulty.Faults{Latency: faulty.Constant(time.Millisecond)})
		time.AfterFunc(10*time.Second, func() { z.plan.Outage(faulty.Faults{Hang: 1}) })
		time.AfterFunc(20*time.Second, z.plan.Recover)
		start := time.Now()
		for time.Since(start) < 30*time.Second {
			at := time.Since(start)
			err := z.ReadAt(backendtest.Within(t, 100*time.Millisecond), "dir/old0", make([]byte, 1), 0)
			require.Equal(t, at >= 10*time.Second && at < 20*time.Second, err != nil, "after %v: %v", at, err)
			time.Sleep(100 * time.Millisecond)
		}
	})
}

func TestConcurrentUse(t *testing.T) {
	z := newZone(t)
	var group sync.WaitGroup
	for i := range 4 {
		group.Go(func() {
			for range 100 {
				z.plan.Set(faulty.Faults{Fail: 0.5, Latency: faulty.Exponential(time.Microsecond)}, faulty.Read)
				_ = z.ReadAt(t.Context(), fmt.Sprintf("dir/old%d", i), make([]byte, 1), 0)
			}
		})
	}
	group.Wait()
	require.Equal(t, 400, z.plan.Count(faulty.Read))
}
