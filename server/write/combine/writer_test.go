package combine_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
)

// If the outcome of an append is unknown, the same bytes are appended to another object.
func TestFailedAppendIsRetriedOnNewObject(t *testing.T) {
	for desc, faults := range map[string]faulty.Faults{
		"response lost":    {LostAck: 1},
		"torn":             {Torn: 1},
		"failed":           {Fail: 1},
		"throttled":        {Fail: 1, Err: backends.ErrThrottled},
		"checksum":         {Fail: 1, Err: backends.ErrChecksum},
		"exists":           {Fail: 1, Err: backends.ErrExists},
		"hangs":            {Hang: 1},
		"response dropped": {DropResponse: 1},
	} {
		t.Run(desc, func(t *testing.T) {
			withCombiner(t, combine.Options{Appender: longLived}, func(t *testing.T, fx *fixture) {
				fx.upload(section(0, 50)) // The writer has an object with one frame.
				fx.plan.Set(faults, faulty.Append)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				time.AfterFunc(ms, func() { fx.plan.Set(faulty.Faults{}, faulty.Append) })
				s := section(1, 60)
				result, err := fx.Copy(ctx, []frame.Section{s}, combine.Awaited)
				require.NoError(t, err)
				fx.checkStored(result, s)
				require.Zero(t, result.Extent.Position, "the frame must start another object")
				require.EqualValues(t, result.Extent.Length, fx.objects()[name(result)])
				whole := map[string]bool{}
				for object := range fx.objects() {
					for f, err := range frame.Scan(object, func(p []byte, off int64, _ func([]byte) error) error {
						return fx.store.ReadAt(t.Context(), object, p, off)
					}, frame.Whole) {
						if _, ok := errors.AsType[*frame.CorruptError](err); ok && desc == "torn" {
							continue
						}
						require.NoError(t, err)
						if f.Index.Entries[0].Partition == 1 {
							whole[string(f.Bytes)] = true
						}
					}
				}
				require.Len(t, whole, 1, "all frames with the section must be identical")
			})
		})
	}
}

func TestPermanentErrorsAreNotRetried(t *testing.T) {
	for _, err := range []error{backends.ErrDenied, backends.ErrTooLarge, backends.ErrName} {
		withCombiner(t, combine.Options{}, func(t *testing.T, fx *fixture) {
			fx.plan.Set(faulty.Faults{Fail: 1, Err: err}, faulty.Append)
			require.ErrorIs(t, fx.try(t.Context()), err)
			require.Equal(t, 1, fx.appends(), err)
			require.Zero(t, fx.elapsed(), err)
		})
	}
}

func TestMemoryCorruptionIsNotRetried(t *testing.T) {
	withCombiner(t, combine.Options{}, func(t *testing.T, fx *fixture) {
		s := section(0, 50)
		s.Chunks[0][3] ^= 1
		_, err := fx.Copy(t.Context(), []frame.Section{s}, combine.Awaited)
		require.ErrorIs(t, err, backends.ErrChecksum)
		require.Equal(t, 1, fx.appends())
		fx.upload(section(0, 50))
	})
}

// However little time the caller has, a first append that hangs leaves time for a second one.
func TestRetryFitsDeadline(t *testing.T) {
	for _, timeout := range []time.Duration{300 * ms, time.Second, 5 * time.Second, time.Minute} {
		withCombiner(t, combine.Options{}, func(t *testing.T, fx *fixture) {
			fx.plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
			time.AfterFunc(ms, func() { fx.plan.Set(faulty.Faults{}, faulty.Append) })
			require.NoError(t, fx.tryFor(timeout), timeout)
		})
	}
}

func TestTimeoutIncludesLastError(t *testing.T) {
	withCombiner(t, combine.Options{}, func(t *testing.T, fx *fixture) {
		boom := errors.New("boom")
		fx.plan.Set(faulty.Faults{Fail: 1, Err: boom}, faulty.Append)
		err := fx.tryFor(10 * time.Second)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, boom)
		require.IsNonDecreasing(t, []int{15, fx.appends(), 60})
		synctest.Wait()
		require.Equal(t, combine.Stats{Writers: 4}, fx.Stats())
	})
}

func TestFrameTimeout(t *testing.T) {
	withCombiner(t, combine.Options{FrameTimeout: 20 * time.Second}, func(t *testing.T, fx *fixture) {
		fx.plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
		require.ErrorIs(t, fx.try(t.Context()), context.DeadlineExceeded)
		require.WithinRange(t, time.Now(), fx.started.Add(15*time.Second), fx.started.Add(20*time.Second))
	})
}

func TestRotation(t *testing.T) {
	const size = 1000
	for desc, tc := range map[string]struct {
		store    mem.Options
		rotation appender.Rotation
		pause    time.Duration
		want     []int // number of frames in each object
	}{
		"default":       {want: []int{1, 1, 1, 1, 1, 1}},
		"appends":       {rotation: appender.Rotation{Appends: 4}, want: []int{2, 4}},
		"bytes":         {rotation: appender.Rotation{Appends: 100, Bytes: 2 * size}, want: []int{2, 2, 2}},
		"age":           {rotation: appender.Rotation{Appends: 100, Age: 25 * ms}, pause: 10 * ms, want: []int{3, 3}},
		"store's limit": {store: mem.Options{Appends: 3}, rotation: appender.Rotation{Appends: 100}, want: []int{3, 3}},
		"one-shot store": {
			store: mem.Options{Appends: 1, CreateOnAppend: true}, rotation: appender.Rotation{Appends: 100},
			want: []int{1, 1, 1, 1, 1, 1},
		},
	} {
		t.Run(desc, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fx := start(t, tc.store, combine.Options{Writers: 1, Appender: appender.Options{Rotation: tc.rotation}})
				frames, ends := map[string]int{}, map[string]int64{}
				for i := range 6 {
					x := fx.upload(section(i, size)).Extent
					object := x.Object.Name(identity.ClusterID)
					require.Equal(t, ends[object], x.Position)
					frames[object]++
					ends[object] += int64(x.Length)
					time.Sleep(tc.pause)
				}
				require.Equal(t, tc.want, slices.Sorted(maps.Values(frames)))
				fx.stop()
				require.Equal(t, fx.plan.Count(faulty.Create), fx.plan.Count(faulty.CloseWriter))
			})
		})
	}
}

func TestIdleWriterRotatesByAge(t *testing.T) {
	opts := combine.Options{Writers: 3, Appender: appender.Options{Rotation: appender.Rotation{Appends: 100, Age: time.Second}}}
	withCombiner(t, opts, func(t *testing.T, fx *fixture) {
		fx.delayAppends(ms)
		fx.startUploads(3)
		fx.callers.Wait()
		time.Sleep(998 * ms)
		require.Zero(t, fx.plan.Count(faulty.CloseWriter))
		time.Sleep(5 * ms)
		require.Equal(t, 3, fx.plan.Count(faulty.CloseWriter))
	})
}

// With a single writer, and so a single object, the slowest bucket misses frames.
func TestTakingTurnsKeepsASlowBucketInTheQuorum(t *testing.T) {
	const frames = 100
	framesInSlowBucket := func(writers int) (count int) {
		synctest.Test(t, func(t *testing.T) {
			var zones []backends.Zone
			var plan *faulty.Plan
			for i, took := range []time.Duration{2 * ms, 2 * ms, 30 * ms} {
				plan = faulty.NewPlan(1)
				plan.Set(faulty.Faults{Latency: faulty.Constant(took)}, faulty.Append)
				zones = append(zones, backends.Zone{Name: fmt.Sprint(i), Bucket: faulty.Wrap(mem.New(mem.Options{}), plan)})
			}
			bucket, err := quorum.New(zones, quorum.Options{})
			require.NoError(t, err)
			defer bucket.Close()
			c, err := combine.New(combine.Options{
				Identity: identity, Writers: writers, Appender: appender.Options{
					Caps: bucket.Caps(), Rotation: appender.Rotation{Appends: 32},
					Objects: source((&appender.Opener{Bucket: bucket, Identity: identity}).Open),
				},
			})
			require.NoError(t, err)
			defer run(t, c.Run)()
			for range frames {
				_, err = c.Copy(t.Context(), []frame.Section{section(0, 50)}, combine.Awaited)
				require.NoError(t, err)
				time.Sleep(10 * ms)
			}
			count = plan.Count(faulty.Append)
			t.Logf("%d writers: the slow bucket has %d of %d frames", writers, count, frames)
		})
		return count
	}
	require.Equal(t, frames, framesInSlowBucket(4))
	require.Less(t, framesInSlowBucket(1), frames)
}

// Uploads do not wait for closes. A close that hangs costs no time until very many do.
func TestCloseIsInTheBackground(t *testing.T) {
	withCombiner(t, combine.Options{Writers: 1}, func(t *testing.T, fx *fixture) {
		fx.plan.Set(faulty.Faults{Hang: 1}, faulty.CloseWriter)
		for i := range 256 {
			fx.upload(section(i, 50))
		}
		require.Zero(t, fx.elapsed())
		fx.upload(section(0, 50))
		require.Equal(t, 5*time.Second, fx.elapsed(), "the timeout of a close")
	})
}

func TestNewRejectsInvalidOptions(t *testing.T) {
	for _, caps := range []backends.Caps{{}, {Appends: 1}, {MaxAppend: 1}} {
		_, err := combine.New(combine.Options{Identity: identity, Appender: appender.Options{Caps: caps}})
		require.Error(t, err, caps)
	}
	_, err := combine.New(combine.Options{Appender: appender.Options{Caps: backends.Caps{Appends: 1, MaxAppend: 1 << 20}}})
	require.Error(t, err, "without an identity")
}

func TestMetrics(t *testing.T) {
	reg := prometheus.NewPedanticRegistry()
	withCombiner(t, combine.Options{Writers: 1, Appender: appender.Options{Metrics: appender.NewMetrics(reg)}}, func(t *testing.T, fx *fixture) {
		fx.upload(section(0, 50))
		fx.plan.Set(faulty.Faults{Fail: 1, Err: backends.ErrThrottled}, faulty.Append)
		time.AfterFunc(ms, func() { fx.plan.Set(faulty.Faults{Fail: 1, Err: backends.ErrDenied}, faulty.Append) })
		require.ErrorIs(t, fx.try(t.Context()), backends.ErrDenied)
		synctest.Wait()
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
			"walbridge_combine_append_seconds ok": 1, "walbridge_combine_append_seconds error": 2,
		}, got)
		s := fx.Stats()
		require.EqualValues(t, 1, s.Frames)
		require.Zero(t, s.Busy+s.Queued)
	})
}

// If a caller's deadline expires while no object is available, the error includes the cause.
func TestTimeoutIncludesPoolError(t *testing.T) {
	emptyPool := source(func(ctx context.Context) (appender.Object, error) {
		<-ctx.Done()
		time.Sleep(ms) // As on a busy machine.
		return appender.Object{}, fmt.Errorf("%w; last load: zone a is unreachable", ctx.Err())
	})
	withCombiner(t, combine.Options{Appender: appender.Options{Objects: emptyPool}}, func(t *testing.T, fx *fixture) {
		err := fx.tryFor(time.Second)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "zone a is unreachable")
	})
}
