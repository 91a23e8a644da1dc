package appender_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
)

// These tests cover concurrent callers, as the relay has them. Those of package combine cover rotation and retries.

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const ms = time.Millisecond

var identity = frame.Identity{ClusterID: "c", BrokerID: 1, Incarnation: 7}

// coldSource opens each object when it is needed.
type coldSource struct{ *appender.Opener }

func (s coldSource) Get(ctx context.Context) (appender.Object, error) { return s.Open(ctx) }
func (coldSource) DiscardReady()                                      {}

// fixture is a running Appender over a store in memory, whose appends take a millisecond.
type fixture struct {
	*appender.Appender
	t     *testing.T
	store *mem.Bucket
	plan  *faulty.Plan
	frame *frame.Frame
	stop  func()
}

// withAppender runs test in a synctest bubble. Objects rotate after a second.
func withAppender(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		fx := &fixture{t: t, store: mem.New(mem.Options{Seals: true}), plan: faulty.NewPlan(1)}
		fx.plan.Set(faulty.Faults{Latency: faulty.Constant(ms)}, faulty.Append)
		data := []byte("records")
		entry := &framev1.Entry{Relayed: true, TopicId: []byte("0123456789abcdef"), Length: uint32(len(data)), Crc32C: backends.Checksum(data)}
		var err error
		fx.frame, err = frame.Encode(identity, []frame.Section{{Entry: entry, Chunks: [][]byte{data}}})
		require.NoError(t, err)

		bucket := faulty.Wrap(fx.store, fx.plan)
		fx.Appender, err = appender.New(appender.Options{
			Objects: coldSource{&appender.Opener{Bucket: bucket, Identity: identity}}, Caps: bucket.Caps(),
			Rotation: appender.Rotation{Appends: 1000, Age: time.Second},
		})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { fx.Run(ctx) })
		fx.stop = func() {
			cancel()
			running.Wait()
		}
		defer fx.stop()
		test(t, fx)
	})
}

// try appends the frame as the relay does, with a timeout of a second.
func (fx *fixture) try() (appender.Result, error) {
	ctx, cancel := context.WithTimeout(backends.WithoutRetries(fx.t.Context()), time.Second)
	defer cancel()
	return fx.Append(ctx, fx.frame, appender.Unobserved)
}

// append appends the frame, checks that it is stored, and returns its object's name. It may be called from any goroutine.
func (fx *fixture) append() string {
	result, err := fx.try()
	assert.NoError(fx.t, err)
	name := result.Extent.Object.Name(identity.ClusterID)
	stored := make([]byte, result.Extent.Length)
	assert.NoError(fx.t, fx.store.ReadAt(fx.t.Context(), name, stored, result.Extent.Position))
	assert.Equal(fx.t, fx.frame.Bytes, stored)
	return name
}

// burst makes n overlapping appends.
func (fx *fixture) burst(n int) {
	var callers sync.WaitGroup
	for range n {
		callers.Go(func() { fx.append() })
	}
	callers.Wait()
	require.Len(fx.t, fx.objectNames(), n, "overlapping appends need an object each")
}

func (fx *fixture) objectNames() (names []string) {
	for object, err := range fx.store.List(fx.t.Context(), "") {
		require.NoError(fx.t, err)
		names = append(names, object.Name)
	}
	return names
}

// After a burst, a light load stays on one object. The other objects expire although that one is in use.
func TestLatestObjectIsReused(t *testing.T) {
	withAppender(t, func(t *testing.T, fx *fixture) {
		fx.burst(8)
		var used []string
		for start := time.Now(); time.Since(start) < 1500*ms; time.Sleep(10 * ms) {
			used = append(used, fx.append())
		}
		require.Len(t, slices.Compact(used), 2, "one object of the burst, and its successor")
		require.Equal(t, 8, fx.plan.Count(faulty.CloseWriter))
		fx.stop()
		require.Equal(t, 9, fx.plan.Count(faulty.CloseWriter))
	})
}

func TestClosedIdleObjectsCostOneAttempt(t *testing.T) {
	withAppender(t, func(t *testing.T, fx *fixture) {
		fx.burst(8)
		require.NoError(t, fx.store.Seal(t.Context(), ""))
		fx.append()
		require.Equal(t, 8+2, fx.plan.Count(faulty.Append))
	})
}

func TestAppendWithoutRetriesTakesUntilTheDeadline(t *testing.T) {
	withAppender(t, func(t *testing.T, fx *fixture) {
		fx.plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
		start := time.Now()
		_, err := fx.try()
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(start))
		require.Equal(t, 1, fx.plan.Count(faulty.Append))
	})
}

func TestShutdownEndsAppendsAndClosesObjects(t *testing.T) {
	withAppender(t, func(t *testing.T, fx *fixture) {
		fx.burst(2)
		fx.plan.Set(faulty.Faults{Hang: 1}, faulty.Append)
		start := time.Now()
		interrupted := make(chan error, 1)
		go func() {
			_, err := fx.try()
			interrupted <- err
		}()
		synctest.Wait()
		fx.stop()
		require.Equal(t, 2, fx.plan.Count(faulty.CloseWriter))
		require.ErrorIs(t, <-interrupted, appender.ErrClosed)
		require.Zero(t, time.Since(start))
		_, err := fx.try()
		require.ErrorIs(t, err, appender.ErrClosed)
	})
}

func TestOpenerNamesAndDiscards(t *testing.T) {
	fx := &fixture{t: t, store: mem.New(mem.Options{})}
	o := &appender.Opener{Bucket: fx.store, Identity: identity}
	names := map[string]bool{}
	for range 100 {
		object, err := o.Open(t.Context())
		require.NoError(t, err)
		n := object.ID.Name(identity.ClusterID)
		cluster, id, err := frame.ParseName(n)
		require.NoError(t, err)
		require.Equal(t, object.ID, id)
		require.Equal(t, identity, frame.Identity{ClusterID: cluster, BrokerID: id.Broker, Incarnation: id.Incarnation})
		require.Contains(t, fx.objectNames(), n)
		names[n] = true
		o.Discard(t.Context(), object)
		require.Empty(t, fx.objectNames())
		require.Error(t, object.Writer.Append(t.Context(), []byte("x"), backends.Checksum([]byte("x"))))
	}
	require.Len(t, names, 100)
}
