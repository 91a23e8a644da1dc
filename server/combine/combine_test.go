package combine_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/frame"
)

const ms = time.Millisecond

func TestUploadsShareFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Linger: 10 * ms})
		defer fx.stop()
		startTime := time.Now()
		extents := make([]frame.Extent, 20)
		var all sync.WaitGroup
		for i := range extents {
			all.Go(func() {
				sections := []frame.Section{section(2*i, 100+i), section(2*i+1, 200)}
				result, err := fx.Copy(t.Context(), sections, 0)
				if err != nil {
					t.Error(err)
					return
				}
				fx.checkStored(result, sections...)
				extents[i] = result.Extent
			})
			time.Sleep(ms / 4)
		}
		all.Wait()
		if d := time.Since(startTime); d != 10*ms {
			t.Errorf("completed after %v, want the linger of the first", d)
		}
		for _, x := range extents {
			if x != extents[0] {
				t.Errorf("extents %v and %v, want one frame", x, extents[0])
			}
		}
		if n := fx.plan.Count(faulty.Append); n != 1 {
			t.Errorf("%d appends for uploads within one linger", n)
		}
		synctest.Wait()
		if s := fx.Stats(); s.Frames != 1 || s.Uploads != 20 || s.Bytes != uint64(extents[0].Length) || s.Busy != 0 {
			t.Errorf("stats %+v", s)
		}
	})
}

// Idle writers must not take uploads that another writer is collecting.
func TestIdleWritersDoNotSplitFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Linger: 10 * ms, Writers: 16})
		defer fx.stop()
		var all sync.WaitGroup
		for i := range 1000 {
			all.Go(func() { fx.upload(section(i, 50)) })
			time.Sleep(ms)
		}
		all.Wait()
		if n := fx.plan.Count(faulty.Append); n > 101 {
			t.Errorf("%d appends in one second, the linger is 10 ms", n)
		}
	})
}

func TestBrokerWaitCountsTowardLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Linger: 10 * ms})
		defer fx.stop()
		for waited, want := range map[time.Duration]time.Duration{4 * ms: 6 * ms, 10 * ms: 0, time.Hour: 0} {
			startTime := time.Now()
			if _, err := fx.Copy(t.Context(), []frame.Section{section(0, 50)}, waited); err != nil {
				t.Error(err)
			}
			if d := time.Since(startTime); d != want {
				t.Errorf("waited %v before: completed after %v, want %v", waited, d, want)
			}
		}
	})
}

// When the oldest upload's linger ends, all uploads before it are written, too.
func TestEarliestDeadlineEndsLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Linger: 10 * ms})
		defer fx.stop()
		startTime := time.Now()
		var all sync.WaitGroup
		all.Go(func() { fx.upload(section(0, 50)) })
		time.Sleep(2 * ms)
		if _, err := fx.Copy(t.Context(), []frame.Section{section(1, 50)}, 7*ms); err != nil {
			t.Error(err)
		}
		all.Wait()
		if d, n := time.Since(startTime), fx.plan.Count(faulty.Append); d != 5*ms || n != 1 {
			t.Errorf("%d appends after %v, want one after 5 ms", n, d)
		}
	})
}

func TestZeroLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Writers: 2})
		defer fx.stop()
		fx.plan.Set(faulty.Faults{Latency: faulty.Constant(5 * ms)}, faulty.Append)
		startTime := time.Now()
		fx.upload(section(0, 50))
		if d := time.Since(startTime); d != 5*ms {
			t.Errorf("completed after %v, an append takes 5 ms", d)
		}
		// While all writers are busy, uploads collect, and are written together as soon as a writer is free.
		var all sync.WaitGroup
		for i := range 40 {
			all.Go(func() { fx.upload(section(i, 50)) })
			synctest.Wait()
		}
		all.Wait()
		if n := fx.plan.Count(faulty.Append); n != 1+3 {
			t.Errorf("%d appends, want 1 for the first upload, 2 for those that found a writer, 1 for the rest", n)
		}
	})
}

func TestFullFrameDoesNotLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 4000
		fx := start(t, mem.New(mem.Options{}), combine.Options{Linger: time.Second, MaxFrameBytes: limit})
		defer fx.stop()
		fx.plan.Set(faulty.Faults{Latency: faulty.Constant(100 * ms)}, faulty.Append)
		startTime := time.Now()
		var all sync.WaitGroup
		for i := range 10 { // 3 in each frame, and one left for another writer.
			all.Go(func() {
				if x := fx.upload(section(i, 1200)).Extent; x.Length > limit {
					t.Errorf("frame of %d bytes, at most %d are wanted", x.Length, limit)
				}
			})
			synctest.Wait()
		}
		if n := fx.plan.Count(faulty.Append); n != 3 {
			t.Errorf("%d appends before the linger has passed, want 3", n)
		}
		fx.plan.Set(faulty.Faults{}, faulty.Append)
		all.Wait()
		if d := time.Since(startTime); d != time.Second {
			t.Errorf("completed after %v, want the linger of the last", d)
		}
		if n := fx.plan.Count(faulty.Append); n != 4 {
			t.Errorf("%d appends, want 4", n)
		}
		startTime = time.Now()
		fx.upload(section(0, 2*limit))
		if d := time.Since(startTime); d != 0 {
			t.Errorf("an upload larger than a frame lingered %v", d)
		}
	})
}

func TestCopyRejectsInvalidSections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{MaxAppend: 5000}), combine.Options{Linger: 10 * ms, MaxCopyBytes: 8000})
		defer fx.stop()
		var all sync.WaitGroup
		all.Go(func() { fx.upload(section(0, 100)) })
		synctest.Wait()
		wrongLength := section(1, 100)
		wrongLength.Chunks = wrongLength.Chunks[:1]
		noTopic := section(1, 100)
		noTopic.Entry.Topic = ""
		for desc, sections := range map[string][]frame.Section{
			"no sections": nil, "a length that is not the chunks'": {wrongLength}, "no topic": {section(2, 10), noTopic},
		} {
			if _, err := fx.Copy(t.Context(), sections, 0); err == nil {
				t.Errorf("an upload with %s succeeded", desc)
			}
		}
		for _, sections := range [][]frame.Section{
			{section(1, 4000), section(2, 4001)}, // More than an upload may have.
			{section(1, 4950)},                   // With its index, more than the maximum append.
		} {
			if _, err := fx.Copy(t.Context(), sections, 0); !errors.Is(err, backends.ErrTooLarge) {
				t.Errorf("an upload that is too large: %v, want ErrTooLarge", err)
			}
		}
		all.Wait()
		if n := fx.plan.Count(faulty.Append); n != 1 {
			t.Errorf("%d appends, want 1", n)
		}
	})
}

func TestQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Writers: 1, MaxQueued: 3})
		defer fx.stop()
		fx.plan.Set(faulty.Faults{Latency: faulty.Constant(time.Second)}, faulty.Append)
		var all sync.WaitGroup
		for i := range 4 {
			all.Go(func() { fx.upload(section(i, 50)) })
			synctest.Wait()
		}
		if s := fx.Stats(); s.Busy != 1 || s.Queued != 3 {
			t.Errorf("stats %+v, want 1 writer busy and 3 uploads queued", s)
		}
		if _, err := fx.Copy(t.Context(), []frame.Section{section(9, 50)}, 0); !errors.Is(err, combine.ErrFull) {
			t.Errorf("upload to a full queue: %v, want ErrFull", err)
		}
		all.Wait()
	})
}

func TestCancelDoesNotAffectOtherUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Writers: 1, Linger: 10 * ms})
		defer fx.stop()
		fx.plan.Set(faulty.Faults{Latency: faulty.Constant(100 * ms)}, faulty.Append)
		for _, leave := range []time.Duration{5 * ms, 50 * ms} { // During the linger, and during the append.
			startTime := time.Now()
			var all sync.WaitGroup
			for i := range 5 {
				all.Go(func() { fx.upload(section(i, 50)) })
			}
			all.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), leave)
				defer cancel()
				_, err := fx.Copy(ctx, []frame.Section{section(9, 50)}, 0)
				if !errors.Is(err, context.DeadlineExceeded) || time.Since(startTime) != leave {
					t.Errorf("upload canceled after %v: %v after %v", leave, err, time.Since(startTime))
				}
			})
			all.Wait()
			if d := time.Since(startTime); d != 110*ms {
				t.Errorf("the others completed after %v", d)
			}
		}
		if n := fx.plan.Count(faulty.Append); n != 2 {
			t.Errorf("%d appends, want 2", n)
		}
	})
}

// A caller that cancels while its upload is queued frees its place, and the upload is not written.
func TestCancelRemovesQueuedUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Writers: 1, MaxQueued: 1})
		defer fx.stop()
		fx.plan.Set(faulty.Faults{Latency: faulty.Constant(time.Second)}, faulty.Append)
		var all sync.WaitGroup
		all.Go(func() { fx.upload(section(0, 50)) })
		synctest.Wait()
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 10*ms)
			if _, err := fx.Copy(ctx, []frame.Section{section(1, 50)}, 0); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("upload that waits for a writer: %v", err)
			}
			cancel()
		}
		all.Wait()
		time.Sleep(2 * time.Second)
		if n := fx.plan.Count(faulty.Append); n != 1 {
			t.Errorf("%d appends, want 1: canceled uploads must not be written", n)
		}
	})
}

// An append continues when its callers cancel; otherwise the object would be lost.
func TestCancelKeepsObjectUsable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Writers: 1, Rotation: combine.Rotation{Appends: 100}})
		defer fx.stop()
		fx.plan.Set(faulty.Faults{Latency: faulty.Constant(100 * ms)}, faulty.Append)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(50*ms, cancel)
		if _, err := fx.Copy(ctx, []frame.Section{section(0, 50)}, 0); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		fx.upload(section(1, 50))
		if n := fx.plan.Count(faulty.Create); n != 1 {
			t.Errorf("%d objects, want 1: the object must be reused", n)
		}
	})
}

// blockingSource is a source without objects.
type blockingSource struct{}

func (blockingSource) Get(ctx context.Context) (combine.Object, error) {
	<-ctx.Done()
	return combine.Object{}, ctx.Err()
}

func TestWriterIsIdleAfterAllCallersCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Writers: 1, Linger: ms, Objects: blockingSource{}})
		defer fx.stop()
		var leave [2]context.CancelFunc
		for i := range leave {
			var ctx context.Context
			ctx, leave[i] = context.WithCancel(t.Context())
			go func() {
				if _, err := fx.Copy(ctx, []frame.Section{section(0, 50)}, 0); !errors.Is(err, context.Canceled) {
					t.Errorf("Copy canceled while waiting for an object: %v, want Canceled", err)
				}
			}()
		}
		time.Sleep(2 * ms)
		leave[0]()
		synctest.Wait()
		if b := fx.Heartbeats()[0]; b.State != combine.Opening || time.Since(b.Since) != ms {
			t.Errorf("writer %v for %v, want opening for 1 ms while one caller waits", b.State, time.Since(b.Since))
		}
		leave[1]()
		synctest.Wait()
		if b := fx.Heartbeats()[0]; b.State != combine.Idle || time.Since(b.Since) != 0 {
			t.Errorf("writer %v for %v, want idle after all callers canceled", b.State, time.Since(b.Since))
		}
	})
}

func TestShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Writers: 1})
		fx.plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
		var all sync.WaitGroup
		for i := range 2 { // One is being appended, one is queued.
			all.Go(func() {
				if _, err := fx.Copy(t.Context(), []frame.Section{section(i, 50)}, 0); !errors.Is(err, combine.ErrClosed) {
					t.Errorf("upload interrupted by shutdown: %v, want ErrClosed", err)
				}
			})
			synctest.Wait()
		}
		fx.stop()
		all.Wait()
		if _, err := fx.Copy(t.Context(), []frame.Section{section(9, 50)}, 0); !errors.Is(err, combine.ErrClosed) {
			t.Errorf("upload after shutdown: %v, want ErrClosed", err)
		}
	})
}
