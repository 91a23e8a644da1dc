package combine_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
)

// The tests have the daemon's default timeouts, and an agent whose memory is always full.
const (
	bucketTimeout = 2 * time.Second
	uploadTimeout = 10 * time.Second
	uploadBytes   = 1 << 20
	uploaders     = 16
)

// link is the way to a bucket that stores nothing. The concurrent appends get equal shares of it.
type link struct {
	// uploadsPerSecond is the bandwidth. At zero, the link is down.
	uploadsPerSecond atomic.Int64
	roundTrip        time.Duration
	appends          atomic.Int64
	// lastAllowsRetries is whether the latest append would have let a backend repeat its request.
	lastAllowsRetries atomic.Bool
}

type linkWriter struct {
	backends.Writer
	link *link
}

func (w linkWriter) Append(ctx context.Context, p []byte, _ uint32) error {
	const step = 10 * ms
	w.link.lastAllowsRetries.Store(backends.AllowsRetries(ctx))
	ctx, cancel := context.WithTimeout(ctx, bucketTimeout)
	defer cancel()
	if err := sleep.For(ctx, w.link.roundTrip); err != nil {
		return err
	}
	w.link.appends.Add(1)
	defer w.link.appends.Add(-1)
	for remaining := int64(len(p)); remaining > 0; {
		if err := sleep.For(ctx, step); err != nil {
			return err
		}
		remaining -= w.link.uploadsPerSecond.Load() * uploadBytes / int64(time.Second/step) / w.link.appends.Load()
	}
	return nil
}

// busyAgent uploads through a link as fast as it can.
type busyAgent struct {
	stored, failed atomic.Int64
}

func startBehind(t *testing.T, l *link) *fixture {
	opener := &appender.Opener{Bucket: mem.New(mem.Options{}), Identity: identity}
	objects := source(func(ctx context.Context) (appender.Object, error) {
		object, err := opener.Open(ctx)
		object.Writer = linkWriter{Writer: object.Writer, link: l}
		return object, err
	})
	return start(t, mem.Options{}, combine.Options{Appender: appender.Options{Objects: objects, SlowAppend: bucketTimeout / 4}})
}

func startBusyAgent(t *testing.T, l *link) *busyAgent {
	fx := startBehind(t, l)
	sections := []frame.Section{section(0, uploadBytes-1000)}
	agent := &busyAgent{}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for range uploaders {
		running.Go(func() {
			for sleep.For(t.Context(), ms) == nil {
				ctx, cancel := context.WithTimeout(t.Context(), uploadTimeout)
				_, err := fx.Copy(ctx, sections, combine.Awaited)
				cancel()
				if err != nil {
					agent.failed.Add(1)
				} else {
					agent.stored.Add(1)
				}
			}
		})
	}
	return agent
}

// measure returns the uploads per second that are stored in a period from now.
func (a *busyAgent) measure(period time.Duration) float64 {
	before := a.stored.Load()
	time.Sleep(period)
	return float64(a.stored.Load()-before) / period.Seconds()
}

// On each link, all uploads together need longer than the bucket's timeout. On the slowest, they even exceed their own timeout.
func TestSlowLinkLimitsTheThroughput(t *testing.T) {
	for _, uploadsPerSecond := range []int64{1, 2, 6} {
		t.Run(fmt.Sprint(uploadsPerSecond, " MiB per second"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &link{roundTrip: 5 * ms}
				l.uploadsPerSecond.Store(uploadsPerSecond)
				agent := startBusyAgent(t, l)
				require.Greater(t, agent.measure(time.Minute), 0.85*float64(uploadsPerSecond))
				if uploaders/uploadsPerSecond < 5 {
					require.Zero(t, agent.failed.Load(), "the uploads that have timed out are repeated in time")
				}
			})
		})
	}
}

func TestOnlyALimitedWriteHasNoRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{}
		fx := startBehind(t, l)
		require.ErrorIs(t, fx.tryFor(uploadTimeout), context.DeadlineExceeded)

		l.uploadsPerSecond.Store(1)
		require.NoError(t, fx.tryFor(uploadTimeout))
		require.False(t, l.lastAllowsRetries.Load())

		time.Sleep(5*bucketTimeout + ms)
		require.NoError(t, fx.tryFor(uploadTimeout))
		require.True(t, l.lastAllowsRetries.Load(), "the limit also ends under a light load")
	})
}

func TestThroughputReturnsAfterAnOutage(t *testing.T) {
	for name, tc := range map[string]struct{ roundTrip, recoveryTime time.Duration }{
		"regional bucket":     {100 * ms, 2 * time.Second},
		"every write is slow": {bucketTimeout / 4, 2 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const bandwidth = 1000
				period := 10 * tc.roundTrip
				l := &link{roundTrip: tc.roundTrip}
				l.uploadsPerSecond.Store(bandwidth)
				agent := startBusyAgent(t, l)
				before := agent.measure(period)

				l.uploadsPerSecond.Store(0)
				time.Sleep(3 * uploadTimeout)
				l.uploadsPerSecond.Store(bandwidth)
				time.Sleep(tc.recoveryTime)
				require.Greater(t, agent.measure(period), 0.85*before)
			})
		})
	}
}

// One upload is too large for the link. A small one must wait for one of its timeouts, and not for all of them.
func TestOversizedUploadDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{}
		l.uploadsPerSecond.Store(1)
		fx := startBehind(t, l)
		ctx, cancel := context.WithTimeout(t.Context(), uploadTimeout)
		defer cancel()
		var oversized sync.WaitGroup
		defer oversized.Wait()
		oversized.Go(func() { _, _ = fx.Copy(ctx, []frame.Section{section(0, 4*uploadBytes)}, combine.Awaited) })
		time.Sleep(bucketTimeout + 100*ms)

		start := time.Now()
		_, err := fx.Copy(ctx, []frame.Section{section(1, 1000)}, combine.Awaited)
		require.NoError(t, err)
		require.Less(t, time.Since(start), bucketTimeout+100*ms)
	})
}
