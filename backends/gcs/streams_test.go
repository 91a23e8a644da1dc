package gcs_test

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/internal/sim"
	"github.com/walbridge/walbridge/pool"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
)

// Many more writers than a connection has streams are open at once, while reads and appends continue. A writer beyond
// the limit waits until its ctx is done or another one is closed.
func TestManyWriters(t *testing.T) {
	const writers = 300
	s := start(t, gcstest.Options{})
	b := open(t, s, gcs.Options{Bucket: "zonal", MaxWriters: writers})
	opened := make([]backends.Writer, writers)
	var group errgroup.Group
	for i := range writers {
		group.Go(func() (err error) {
			opened[i], err = b.Create(deadline(t), fmt.Sprint(i))
			return err
		})
	}
	require.NoError(t, group.Wait())
	_, err := b.Create(backendtest.Within(t, 20*time.Millisecond), "more")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	for i, w := range opened {
		if i%10 == 0 {
			backendtest.MustAppend(t, w, "x")
			backendtest.WantContent(t, b, fmt.Sprint(i), "x")
		}
		backendtest.MustClose(t, w)
		if i == 0 {
			backendtest.MustClose(t, backendtest.MustCreate(t, b, "more"))
		}
	}
}

// A thousand pooled writers leave nothing behind after they were used or discarded.
func TestPooledWritersLeak(t *testing.T) {
	writers := sim.Size(100, 1000)
	s := start(t, gcstest.Options{Discard: true})
	b := open(t, s, gcs.Options{Bucket: "zonal"})
	var name atomic.Int64
	type item struct {
		name string
		w    backends.Writer
	}
	discard := func(ctx context.Context, i item) {
		_ = i.w.Close(ctx)
		_, err := b.Delete(ctx, []string{i.name})
		assert.NoError(t, err)
	}
	cycle := func(n int) {
		queue := pool.New(pool.Options[item]{
			Load: func(ctx context.Context) (item, error) {
				i := item{name: fmt.Sprint("a/", name.Add(1))}
				var err error
				i.w, err = b.Create(ctx, i.name)
				return i, err
			},
			Discard: discard, MinDepth: 32,
		})
		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		group.Go(func() { queue.Run(ctx) })
		for range n {
			// Not deadline, whose contexts the test keeps.
			ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
			i, err := queue.Get(ctx)
			require.NoError(t, err)
			require.NoError(t, backendtest.Append(ctx, i.w, "x"))
			discard(ctx, i)
			cancel()
		}
		cancel()
		group.Wait()
	}
	cycle(writers / 10)
	goroutines, heap := usage(0)
	cycle(writers)
	goroutinesAfter, heapAfter := usage(goroutines)
	require.LessOrEqual(t, goroutinesAfter, goroutines)
	require.LessOrEqual(t, heapAfter, heap+heap/2+4<<20)
}

// usage returns the number of goroutines and the heap size; streams end shortly after they were closed.
func usage(want int) (goroutines int, heap uint64) {
	for i := range 3000 {
		if goroutines = runtime.NumGoroutine(); goroutines <= want || want == 0 && i == 100 {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return goroutines, m.HeapAlloc
}

// After any failure of a pooled writer's stream, an upload is stored after at most one retry with a new writer.
func TestCopyTakesFreshWriter(t *testing.T) {
	for name, fault := range map[string]gcstest.Fault{
		"unavailable before": unavailableBefore, "unavailable after": unavailableAfter, "silent": silentBefore,
		"lost ack": lostAck, "redirect": redirect, "aborted": aborted, "aborted after": abortedAfter,
		"clean end": cleanEnd, "clean end after": cleanEndAfter, "wrong checksum": wrongChecksum,
	} {
		t.Run(name, func(t *testing.T) {
			s, b := startAndOpen(t, "zonal")
			identity := frame.Identity{ClusterID: "test", BrokerID: 1, Incarnation: 1}
			opener := &appender.Opener{Bucket: b, Identity: identity}
			queue := pool.New(pool.Options[appender.Object]{
				Load: opener.Open, Discard: func(ctx context.Context, o appender.Object) { _ = o.Writer.Close(ctx) },
			})
			c, err := combine.New(combine.Options{
				Identity: identity, Writers: 1, Appender: appender.Options{Objects: queue, Caps: b.Caps(), AttemptTimeout: time.Second},
			})
			require.NoError(t, err)
			ctx, cancel := context.WithCancel(t.Context())
			var group sync.WaitGroup
			group.Go(func() { c.Run(ctx) })
			group.Go(func() { queue.Run(ctx) })
			s.Inject(gcstest.Append, fault)
			p := []byte(random(1000))
			r, err := c.Copy(deadline(t), []frame.Section{section(p)}, combine.Awaited)
			require.NoError(t, err)
			require.LessOrEqual(t, int(queue.Stats().Acquired), 2)
			got := make([]byte, len(p))
			at := r.Extent.Position + int64(r.Entries[0].Position)
			require.NoError(t, b.ReadAt(deadline(t), r.Extent.Object.Name("test"), got, at))
			require.Equal(t, p, got)
			cancel()
			group.Wait()
		})
	}
}

func section(p []byte) frame.Section {
	return frame.Section{
		Entry: &framev1.Entry{
			TopicId: []byte("0123456789abcdef"), Topic: "t", SegmentId: []byte("fedcba9876543210"),
			Length: uint32(len(p)), Crc32C: backends.Checksum(p),
		},
		Chunks: [][]byte{p},
	}
}
