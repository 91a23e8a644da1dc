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
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
)

// startInterval writes a frame, so that the following uploads wait for the end of the interval.
func (fx *fixture) startInterval() { fx.upload(section(0, 50)) }

func TestUploadsShareFrame(t *testing.T) {
	withCombiner(t, combine.Options{Interval: 10 * ms}, func(t *testing.T, fx *fixture) {
		fx.startInterval()
		time.Sleep(3 * ms)
		sections, results := make([][]frame.Section, 20), make([]combine.Result, 20)
		for i := range sections {
			sections[i] = []frame.Section{section(2*i, 100+i), section(2*i+1, 200)}
			fx.callers.Go(func() { results[i] = fx.upload(sections[i]...) })
			time.Sleep(ms / 4)
		}
		fx.callers.Wait()
		require.Equal(t, 10*ms, fx.elapsed(), "one interval after the previous write")
		for _, r := range results {
			require.Equal(t, results[0].Extent, r.Extent)
		}
		require.Equal(t, 2, fx.appends())
	})
}

func TestUploadAfterAQuietIntervalIsWrittenAtOnce(t *testing.T) {
	withCombiner(t, combine.Options{Interval: 25 * ms}, func(t *testing.T, fx *fixture) {
		fx.delayAppends(7 * ms)
		for range 3 {
			fx.started = time.Now()
			fx.upload(section(0, 50))
			require.Equal(t, 7*ms, fx.elapsed())
			time.Sleep(18 * ms) // The interval counts from the beginning of the write.
		}
	})
}

// Idle writers must not take uploads that another writer is collecting.
func TestSteadyUploadsCauseOneWritePerInterval(t *testing.T) {
	for urgency, wantWrites := range map[combine.Urgency]int{combine.Awaited: 41, combine.Background: 5} {
		opts := combine.Options{Interval: 25 * ms, BackgroundInterval: 250 * ms, Writers: 16}
		withCombiner(t, opts, func(t *testing.T, fx *fixture) {
			fx.delayAppends(7 * ms)
			for i := range 1000 {
				fx.callers.Go(func() { fx.uploadAs(urgency, section(i, 50)) })
				time.Sleep(ms)
			}
			fx.callers.Wait()
			require.Equal(t, wantWrites, fx.appends(), "from 0 to 1 s")

			time.Sleep(58 * time.Second)
			require.InDelta(t, float64(wantWrites)/60, fx.Stats().FramesPerSecond, 1e-9)
			require.InDelta(t, float64(fx.Stats().Bytes)/60, fx.Stats().BytesPerSecond, 1e-9)
			time.Sleep(2 * time.Second)
			require.Zero(t, fx.Stats().FramesPerSecond)
		})
	}
}

// The awaited upload shares neither a frame, nor a writer, nor an interval with the backlog.
func TestBacklogDoesNotDelayAnAwaitedUpload(t *testing.T) {
	opts := combine.Options{Interval: 25 * ms, BackgroundInterval: 250 * ms, Writers: 1}
	withCombiner(t, opts, func(t *testing.T, fx *fixture) {
		fx.delayAppends(time.Second)
		for i := range 3 {
			fx.callers.Go(func() { fx.uploadAs(combine.Background, section(i, 1<<20)) })
			synctest.Wait()
		}
		fx.delayAppends(7 * ms)
		result := fx.upload(section(3, 50))
		require.Equal(t, 7*ms, fx.elapsed())
		require.Less(t, int(result.Extent.Length), 1000)
		fx.callers.Wait()
	})
}

func TestAwaitedLatencyOmitsBackgroundWrites(t *testing.T) {
	withCombiner(t, combine.Options{Interval: 25 * ms, BackgroundInterval: 250 * ms}, func(t *testing.T, fx *fixture) {
		fx.delayAppends(900 * ms)
		fx.uploadAs(combine.Background, section(0, 50))
		require.Zero(t, fx.Stats().MeanAwaitedLatency)
		fx.delayAppends(100 * ms)
		fx.uploadAs(combine.Awaited, section(1, 50))
		stats := fx.Stats()
		require.Equal(t, 500*ms, stats.MeanLatency)
		require.Equal(t, 100*ms, stats.MeanAwaitedLatency)
		require.InDelta(t, 1.0/60, stats.AwaitedPerSecond, 1e-9)
	})
}

func TestZeroInterval(t *testing.T) {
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

func TestFullFrameIsWrittenAtOnce(t *testing.T) {
	withCombiner(t, combine.Options{Interval: time.Second}, func(t *testing.T, fx *fixture) {
		fx.startInterval()
		for i := range 7 { // Three fill a frame.
			fx.callers.Go(func() { fx.upload(section(i, 400_000)) })
			synctest.Wait()
		}
		require.Equal(t, 1+2, fx.appends(), "before the interval has ended")
		fx.callers.Wait()
		require.Equal(t, time.Second, fx.elapsed(), "the last upload waits")
	})
}

func TestFramesAreBounded(t *testing.T) {
	const limit = 4000
	withCombiner(t, combine.Options{Interval: 10 * ms, MaxFrameBytes: limit}, func(t *testing.T, fx *fixture) {
		fx.startInterval()
		for i := range 9 {
			fx.callers.Go(func() { assert.LessOrEqual(t, int(fx.upload(section(i, 1200)).Extent.Length), limit) })
		}
		fx.callers.Wait()
		require.Equal(t, 1+3, fx.appends())
		fx.upload(section(0, 2*limit)) // A single upload may exceed the limit.
	})
}

func TestCopyRejectsInvalidSections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.Options{MaxAppend: 5000}, combine.Options{MaxCopyBytes: 8000})
		fx.startUploads(1)
		wrongLength := section(1, 100)
		wrongLength.Chunks = wrongLength.Chunks[:1]
		noTopic := section(1, 100)
		noTopic.Entry.Topic = ""
		for desc, sections := range map[string][]frame.Section{
			"no sections": nil, "a length that is not the chunks'": {wrongLength}, "no topic": {section(2, 10), noTopic},
		} {
			_, err := fx.Copy(t.Context(), sections, combine.Awaited)
			require.Error(t, err, desc)
		}
		for _, sections := range [][]frame.Section{
			{section(1, 4000), section(2, 4001)}, // More than an upload may have.
			{section(1, 4950)},                   // With its index, more than the maximum append.
		} {
			_, err := fx.Copy(t.Context(), sections, combine.Awaited)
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
	withCombiner(t, combine.Options{Writers: 1, Interval: 110 * ms}, func(t *testing.T, fx *fixture) {
		fx.delayAppends(100 * ms)
		fx.startInterval()
		for _, timeout := range []time.Duration{5 * ms, 50 * ms} { // In the queue, and during the append.
			fx.started = time.Now()
			fx.startUploads(5)
			require.ErrorIs(t, fx.tryFor(timeout), context.DeadlineExceeded)
			require.Equal(t, timeout, fx.elapsed())
			fx.callers.Wait()
			require.Equal(t, 110*ms, fx.elapsed())
		}
		require.Equal(t, 1+2, fx.appends())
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
	opts := combine.Options{Writers: 1, Appender: longLived}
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
	objects := source(func(ctx context.Context) (appender.Object, error) {
		<-ctx.Done()
		return appender.Object{}, ctx.Err()
	})
	withCombiner(t, combine.Options{Writers: 1, Interval: 2 * ms, Appender: appender.Options{Objects: objects}}, func(t *testing.T, fx *fixture) {
		require.Error(t, fx.tryFor(ms)) // It starts an interval.
		var cancels [2]context.CancelFunc
		for i := range cancels {
			var ctx context.Context
			ctx, cancels[i] = context.WithCancel(t.Context())
			go func() { assert.ErrorIs(t, fx.try(ctx), context.Canceled) }()
		}
		time.Sleep(2 * ms)
		for i, want := range []combine.Heartbeat{
			{State: appender.Opening, Since: time.Now().Add(-ms)}, {State: appender.Idle, Since: time.Now()},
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
