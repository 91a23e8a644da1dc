package combine_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/frame"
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
			synctest.Test(t, func(t *testing.T) {
				fx := start(t, mem.New(mem.Options{}), combine.Options{Rotation: combine.Rotation{Appends: 100}})
				defer fx.stop()
				fx.upload(section(0, 50)) // The writer has an object with one frame.
				fx.plan.Set(faults, faulty.Append)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				go func() {
					time.Sleep(ms)
					fx.plan.Set(faulty.Faults{}, faulty.Append)
				}()
				s := section(1, 60)
				result, err := fx.Copy(ctx, []frame.Section{s}, 0)
				require.NoError(t, err)
				fx.checkStored(result, s)
				if result.Extent.Position != 0 {
					t.Errorf("extent %v, want the start of another object", result.Extent)
				}
				if n := fx.Stats().Retries; n == 0 {
					t.Error("no retry is counted")
				}
				whole := map[string]bool{}
				for object, size := range fx.objects() {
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
					if object == name(result) && size != int64(result.Extent.Length) {
						t.Errorf("object of %d bytes, the frame has %d", size, result.Extent.Length)
					}
				}
				if len(whole) != 1 {
					t.Errorf("%d different frames with the section, want identical ones", len(whole))
				}
			})
		})
	}
}

func TestPermanentErrorsAreNotRetried(t *testing.T) {
	for _, err := range []error{backends.ErrDenied, backends.ErrTooLarge, backends.ErrName} {
		synctest.Test(t, func(t *testing.T) {
			fx := start(t, mem.New(mem.Options{}), combine.Options{})
			defer fx.stop()
			fx.plan.Set(faulty.Faults{Fail: 1, Err: err}, faulty.Append)
			startTime := time.Now()
			if _, got := fx.Copy(t.Context(), []frame.Section{section(0, 50)}, 0); !errors.Is(got, err) {
				t.Errorf("got %v, want %v", got, err)
			}
			if n, d := fx.plan.Count(faulty.Append), time.Since(startTime); n != 1 || d != 0 {
				t.Errorf("%v: %d appends in %v, want 1", err, n, d)
			}
		})
	}
}

func TestMemoryCorruptionIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{})
		defer fx.stop()
		s := section(0, 50)
		s.Chunks[0][3] ^= 1
		if _, err := fx.Copy(t.Context(), []frame.Section{s}, 0); !errors.Is(err, backends.ErrChecksum) {
			t.Errorf("upload of damaged bytes: %v, want ErrChecksum", err)
		}
		if n := fx.plan.Count(faulty.Append); n != 1 {
			t.Errorf("%d appends, want 1", n)
		}
		fx.upload(section(0, 50))
	})
}

// However little time the caller has, a first append that hangs leaves time for a second one.
func TestRetryFitsDeadline(t *testing.T) {
	for _, limit := range []time.Duration{300 * ms, time.Second, 5 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			fx := start(t, mem.New(mem.Options{}), combine.Options{})
			defer fx.stop()
			fx.plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
			time.AfterFunc(ms, func() { fx.plan.Set(faulty.Faults{}, faulty.Append) })
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			if _, err := fx.Copy(ctx, []frame.Section{section(0, 50)}, 0); err != nil {
				t.Errorf("with %v: %v", limit, err)
			}
		})
	}
}

func TestTimeoutIncludesLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{})
		defer fx.stop()
		boom := errors.New("boom")
		fx.plan.Set(faulty.Faults{Fail: 1, Err: boom}, faulty.Append)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := fx.Copy(ctx, []frame.Section{section(0, 50)}, 0)
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, boom) {
			t.Errorf("got %v, want the deadline and why the last append failed", err)
		}
		if n := fx.plan.Count(faulty.Append); n < 15 || n > 60 {
			t.Errorf("%d attempts in 10 seconds", n)
		}
		synctest.Wait()
		if s := fx.Stats(); s.FailedFrames != 1 || s.Frames != 0 || s.Busy != 0 {
			t.Errorf("stats %+v", s)
		}
	})
}

func TestFrameTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{FrameTimeout: 20 * time.Second})
		defer fx.stop()
		fx.plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
		startTime := time.Now()
		if _, err := fx.Copy(t.Context(), []frame.Section{section(0, 50)}, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
		if d := time.Since(startTime); d < 15*time.Second || d > 20*time.Second {
			t.Errorf("timed out after %v", d)
		}
	})
}

func TestRotation(t *testing.T) {
	const size = 1000
	for desc, tc := range map[string]struct {
		store    mem.Options
		rotation combine.Rotation
		pause    time.Duration
		want     []int // number of frames in each object
	}{
		"default":       {want: []int{1, 1, 1, 1, 1, 1}},
		"appends":       {rotation: combine.Rotation{Appends: 4}, want: []int{2, 4}},
		"bytes":         {rotation: combine.Rotation{Appends: 100, Bytes: 2 * size}, want: []int{2, 2, 2}},
		"age":           {rotation: combine.Rotation{Appends: 100, Age: 25 * ms}, pause: 10 * ms, want: []int{3, 3}},
		"store's limit": {store: mem.Options{Appends: 3}, rotation: combine.Rotation{Appends: 100}, want: []int{3, 3}},
		"one-shot store": {
			store: mem.Options{Appends: 1, CreateOnAppend: true}, rotation: combine.Rotation{Appends: 100},
			want: []int{1, 1, 1, 1, 1, 1},
		},
	} {
		t.Run(desc, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fx := start(t, mem.New(tc.store), combine.Options{Writers: 1, Rotation: tc.rotation})
				frames, ends := map[string]int{}, map[string]int64{}
				for i := range 6 {
					x := fx.upload(section(i, size)).Extent
					object := x.Object.Name(identity.ClusterID)
					if x.Position != ends[object] {
						t.Errorf("frame at %d of an object of %d bytes", x.Position, ends[object])
					}
					frames[object]++
					ends[object] += int64(x.Length)
					time.Sleep(tc.pause)
				}
				if got := slices.Sorted(maps.Values(frames)); !slices.Equal(got, tc.want) {
					t.Errorf("objects with %v frames, want %v", got, tc.want)
				}
				fx.stop()
				if opened, closed := fx.plan.Count(faulty.Create), fx.plan.Count(faulty.CloseWriter); opened != closed {
					t.Errorf("%d objects opened, %d closed", opened, closed)
				}
			})
		})
	}
}

func TestIdleWriterRotatesByAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{
			Writers: 3, Rotation: combine.Rotation{Appends: 100, Age: time.Second},
		})
		defer fx.stop()
		fx.plan.Set(faulty.Faults{Latency: faulty.Constant(ms)}, faulty.Append)
		var all sync.WaitGroup
		for i := range 3 {
			all.Go(func() { fx.upload(section(i, 50)) })
			synctest.Wait()
		}
		all.Wait()
		time.Sleep(998 * ms)
		if n := fx.plan.Count(faulty.CloseWriter); n != 0 {
			t.Errorf("%d objects closed early", n)
		}
		time.Sleep(5 * ms)
		if n := fx.plan.Count(faulty.CloseWriter); n != 3 {
			t.Errorf("%d objects closed at their age, want 3", n)
		}
	})
}

// Uploads do not wait for closes. A close that hangs costs no time until very many do.
func TestCloseIsInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Writers: 1})
		defer fx.stop()
		fx.plan.Set(faulty.Faults{Hang: 1}, faulty.CloseWriter)
		startTime := time.Now()
		for i := range 256 {
			fx.upload(section(i, 50))
		}
		if d := time.Since(startTime); d != 0 {
			t.Errorf("uploads waited %v for objects to be closed", d)
		}
		fx.upload(section(0, 50))
		if d := time.Since(startTime); d != 5*time.Second {
			t.Errorf("with 256 objects being closed an upload waited %v, want the timeout of a close", d)
		}
	})
}

func TestNewRejectsInvalidOptions(t *testing.T) {
	for _, caps := range []backends.Caps{{}, {Appends: 1}, {MaxAppend: 1}} {
		if _, err := combine.New(combine.Options{Identity: identity, Objects: blockingSource{}, Caps: caps}); err == nil {
			t.Errorf("accepts %+v", caps)
		}
	}
	_, err := combine.New(combine.Options{Objects: blockingSource{}, Caps: backends.Caps{Appends: 1, MaxAppend: 1 << 20}})
	if err == nil {
		t.Error("New without an identity: got no error")
	}
}

func TestOpenerNamesAndDiscards(t *testing.T) {
	store := mem.New(mem.Options{})
	fx := &fixture{t: t, store: store}
	o := &opener{combine.Opener{Bucket: store, Identity: identity}}
	names := map[string]bool{}
	for range 100 {
		object, err := o.Open(t.Context())
		require.NoError(t, err)
		n := object.ID.Name(identity.ClusterID)
		if cluster, id, err := frame.ParseName(n); err != nil || cluster != identity.ClusterID || id != object.ID {
			t.Fatalf("name %s: %v", n, err)
		}
		if object.ID.Broker != identity.BrokerID || object.ID.Incarnation != identity.Incarnation {
			t.Fatalf("name %s has the wrong broker ID or incarnation", n)
		}
		if _, ok := fx.objects()[n]; !ok || names[n] {
			t.Fatalf("%s is not a new object of the store", n)
		}
		names[n] = true
		o.Discard(t.Context(), object)
		if len(fx.objects()) != 0 {
			t.Fatalf("objects remain after Discard: %v", fx.objects())
		}
		if err := object.Writer.Append(t.Context(), []byte("x"), backends.Checksum([]byte("x"))); err == nil {
			t.Fatal("Append succeeded after Discard")
		}
	}
}

func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg := prometheus.NewPedanticRegistry()
		fx := start(t, mem.New(mem.Options{}), combine.Options{Writers: 1, Registerer: reg})
		defer fx.stop()
		fx.upload(section(0, 50))
		fx.plan.Set(faulty.Faults{Fail: 1, Err: backends.ErrThrottled}, faulty.Append)
		time.AfterFunc(ms, func() {
			fx.plan.Set(faulty.Faults{Fail: 1, Err: backends.ErrDenied}, faulty.Append)
		})
		if _, err := fx.Copy(t.Context(), []frame.Section{section(0, 50)}, 0); !errors.Is(err, backends.ErrDenied) {
			t.Error(err)
		}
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
		want := map[string]float64{
			"walbridge_combine_frame_bytes": 1, "walbridge_combine_frame_uploads": 1,
			"walbridge_combine_append_seconds ok": 1, "walbridge_combine_append_seconds error": 2,
			"walbridge_combine_retries_total throttled": 1, "walbridge_combine_frames_failed_total denied": 1,
			"walbridge_combine_writers_busy": 0, "walbridge_combine_uploads_queued": 0,
		}
		if !maps.Equal(got, want) {
			t.Errorf("got  %v\nwant %v", got, want)
		}
	})
}

// emptyPool has no object, and returns the reason when the caller's time is up.
type emptyPool struct{}

func (emptyPool) Get(ctx context.Context) (combine.Object, error) {
	<-ctx.Done()
	time.Sleep(ms) // As on a busy machine.
	return combine.Object{}, fmt.Errorf("%w; last load: zone a is unreachable", ctx.Err())
}

// If a caller's deadline expires while no object is available, the error includes the cause.
func TestTimeoutIncludesPoolError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fx := start(t, mem.New(mem.Options{}), combine.Options{Objects: emptyPool{}})
		defer fx.stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := fx.Copy(ctx, []frame.Section{section(0, 50)}, 0)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "zone a is unreachable") {
			t.Errorf("got %v", err)
		}
	})
}
