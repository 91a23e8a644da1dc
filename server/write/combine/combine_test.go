package combine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/combine"
)

func TestUploadsShareFrame(t *testing.T) {
	withCombiner(t, combine.Options{Linger: 10 * ms}, func(t *testing.T, fx *fixture) {
		sections, results := make([][]frame.Section, 20), make([]combine.Result, 20)
		for i := range sections {
			sections[i] = []frame.Section{section(2*i, 100+i), section(2*i+1, 200)}
			fx.callers.Go(func() { results[i] = fx.upload(sections[i]...) })
			time.Sleep(ms / 4)
		}
		fx.callers.Wait()
		require.Equal(t, 10*ms, fx.elapsed(), "the linger of the first upload")
		for _, r := range results {
			require.Equal(t, results[0].Extent, r.Extent)
		}
		require.Equal(t, 1, fx.appends())
		synctest.Wait()
		want := combine.Stats{Writers: 4, Frames: 1, Uploads: 20, Bytes: uint64(results[0].Extent.Length)}
		require.Equal(t, want, fx.Stats())
	})
}

// Idle writers must not take uploads that another writer is collecting.
func TestIdleWritersDoNotSplitFrames(t *testing.T) {
	withCombiner(t, combine.Options{Linger: 10 * ms, Writers: 16}, func(t *testing.T, fx *fixture) {
		for i := range 1000 {
			fx.callers.Go(func() { fx.upload(section(i, 50)) })
			time.Sleep(ms)
		}
		fx.callers.Wait()
		require.LessOrEqual(t, fx.appends(), 101, "appends in one second")
	})
}

func TestBrokerWaitCountsTowardLinger(t *testing.T) {
	for waited, want := range map[time.Duration]time.Duration{4 * ms: 6 * ms, 10 * ms: 0, time.Hour: 0} {
		withCombiner(t, combine.Options{Linger: 10 * ms}, func(t *testing.T, fx *fixture) {
			_, err := fx.Copy(t.Context(), []frame.Section{section(0, 50)}, waited)
			require.NoError(t, err)
			require.Equal(t, want, fx.elapsed(), "after waiting %v at the broker", waited)
		})
	}
}

// When the oldest upload's linger ends, all uploads before it are written, too.
func TestEarliestDeadlineEndsLinger(t *testing.T) {
	withCombiner(t, combine.Options{Linger: 10 * ms}, func(t *testing.T, fx *fixture) {
		fx.startUploads(1)
		time.Sleep(2 * ms)
		_, err := fx.Copy(t.Context(), []frame.Section{section(1, 50)}, 7*ms)
		require.NoError(t, err)
		fx.callers.Wait()
		require.Equal(t, 5*ms, fx.elapsed())
		require.Equal(t, 1, fx.appends())
	})
}

func TestZeroLinger(t *testing.T) {
	withCombiner(t, combine.Options{Writers: 2}, func(t *testing.T, fx *fixture) {
		fx.delayAppends(5 * ms)
		fx.upload(section(0, 50))
		require.Equal(t, 5*ms, fx.elapsed())
		// While all writers are busy, uploads collect, and are written together as soon as a writer is free.
		fx.startUploads(40)
		fx.callers.Wait()
		require.Equal(t, 1+2+1, fx.appends(), "the first upload, those that found a writer, and the rest")
	})
}

func TestFullFrameDoesNotLinger(t *testing.T) {
	const limit = 4000
	withCombiner(t, combine.Options{Linger: time.Second, MaxFrameBytes: limit}, func(t *testing.T, fx *fixture) {
		fx.delayAppends(100 * ms)
		for i := range 10 { // 3 in each frame, and one left for another writer.
			fx.callers.Go(func() { assert.LessOrEqual(t, int(fx.upload(section(i, 1200)).Extent.Length), limit) })
			synctest.Wait()
		}
		require.Equal(t, 3, fx.appends(), "before the linger has passed")
		fx.plan.Set(faulty.Faults{}, faulty.Append)
		fx.callers.Wait()
		require.Equal(t, time.Second, fx.elapsed(), "the linger of the last upload")
		require.Equal(t, 4, fx.appends())
		fx.upload(section(0, 2*limit))
		require.Equal(t, time.Second, fx.elapsed(), "an upload that is larger than a frame must not linger")
	})
}

func TestCopyRejectsInvalidSections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.Options{MaxAppend: 5000}, combine.Options{Linger: 10 * ms, MaxCopyBytes: 8000})
		fx.startUploads(1)
		wrongLength := section(1, 100)
		wrongLength.Chunks = wrongLength.Chunks[:1]
		noTopic := section(1, 100)
		noTopic.Entry.Topic = ""
		for desc, sections := range map[string][]frame.Section{
			"no sections": nil, "a length that is not the chunks'": {wrongLength}, "no topic": {section(2, 10), noTopic},
		} {
			_, err := fx.Copy(t.Context(), sections, 0)
			require.Error(t, err, desc)
		}
		for _, sections := range [][]frame.Section{
			{section(1, 4000), section(2, 4001)}, // More than an upload may have.
			{section(1, 4950)},                   // With its index, more than the maximum append.
		} {
			_, err := fx.Copy(t.Context(), sections, 0)
			require.ErrorIs(t, err, backends.ErrTooLarge)
		}
		fx.callers.Wait()
		require.Equal(t, 1, fx.appends())
	})
}

func TestQueueIsBounded(t *testing.T) {
	withCombiner(t, combine.Options{Writers: 1, MaxQueued: 3}, func(t *testing.T, fx *fixture) {
		fx.delayAppends(time.Second)
		fx.startUploads(4)
		require.Equal(t, combine.Stats{Writers: 1, Busy: 1, Queued: 3}, fx.Stats())
		require.ErrorIs(t, fx.try(t.Context()), combine.ErrFull)
		fx.callers.Wait()
	})
}

func TestCancelDoesNotAffectOtherUploads(t *testing.T) {
	withCombiner(t, combine.Options{Writers: 1, Linger: 10 * ms}, func(t *testing.T, fx *fixture) {
		fx.delayAppends(100 * ms)
		for _, timeout := range []time.Duration{5 * ms, 50 * ms} { // During the linger, and during the append.
			fx.started = time.Now()
			fx.startUploads(5)
			require.ErrorIs(t, fx.tryFor(timeout), context.DeadlineExceeded)
			require.Equal(t, timeout, fx.elapsed())
			fx.callers.Wait()
			require.Equal(t, 110*ms, fx.elapsed())
		}
		require.Equal(t, 2, fx.appends())
	})
}

// A caller that cancels while its upload is queued frees its place, and the upload is not written.
func TestCancelRemovesQueuedUpload(t *testing.T) {
	withCombiner(t, combine.Options{Writers: 1, MaxQueued: 1}, func(t *testing.T, fx *fixture) {
		fx.delayAppends(time.Second)
		fx.startUploads(1)
		for range 3 {
			require.ErrorIs(t, fx.tryFor(10*ms), context.DeadlineExceeded)
		}
		fx.callers.Wait()
		time.Sleep(2 * time.Second)
		require.Equal(t, 1, fx.appends())
	})
}

// An append continues when its callers cancel; otherwise the object would be lost.
func TestCancelKeepsObjectUsable(t *testing.T) {
	opts := combine.Options{Writers: 1, Rotation: combine.Rotation{Appends: 100}}
	withCombiner(t, opts, func(t *testing.T, fx *fixture) {
		fx.delayAppends(100 * ms)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(50*ms, cancel)
		require.ErrorIs(t, fx.try(ctx), context.Canceled)
		fx.upload(section(1, 50))
		require.Equal(t, 1, fx.plan.Count(faulty.Create))
	})
}

func TestWriterIsIdleAfterAllCallersCancel(t *testing.T) {
	objects := source(func(ctx context.Context) (combine.Object, error) {
		<-ctx.Done()
		return combine.Object{}, ctx.Err()
	})
	withCombiner(t, combine.Options{Writers: 1, Linger: ms, Objects: objects}, func(t *testing.T, fx *fixture) {
		var cancels [2]context.CancelFunc
		for i := range cancels {
			var ctx context.Context
			ctx, cancels[i] = context.WithCancel(t.Context())
			go func() { assert.ErrorIs(t, fx.try(ctx), context.Canceled) }()
		}
		time.Sleep(2 * ms)
		for i, want := range []combine.Heartbeat{
			{State: combine.Opening, Since: time.Now().Add(-ms)}, {State: combine.Idle, Since: time.Now()},
		} {
			cancels[i]()
			synctest.Wait()
			require.Equal(t, want, fx.Heartbeats()[0])
		}
	})
}

func TestShutdown(t *testing.T) {
	withCombiner(t, combine.Options{Writers: 1}, func(t *testing.T, fx *fixture) {
		fx.plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
		for range 2 { // One is being appended, one is queued.
			fx.callers.Go(func() { assert.ErrorIs(t, fx.try(t.Context()), combine.ErrClosed) })
			synctest.Wait()
		}
		fx.stop()
		fx.callers.Wait()
		require.ErrorIs(t, fx.try(t.Context()), combine.ErrClosed)
	})
}
