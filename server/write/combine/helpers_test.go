package combine_test

import (
	"bytes"
	"context"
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
	"github.com/walbridge/walbridge/server/write/combine"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const ms = time.Millisecond

var identity = frame.Identity{ClusterID: "c", BrokerID: 1, Incarnation: 7}

// longLived lets an object take many frames.
var longLived = appender.Options{Rotation: appender.Rotation{Appends: 100}}

// section returns a section of n bytes in two chunks, identified by its partition and its content.
func section(partition, n int) frame.Section {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(partition*31 + i)
	}
	return frame.Section{
		Entry: &framev1.Entry{
			TopicId: []byte("0123456789abcdef"), Topic: "t", Partition: int32(partition),
			SegmentId: []byte("fedcba9876543210"), Length: uint32(n), Crc32C: backends.Checksum(data),
		},
		Chunks: [][]byte{data[:n/2], data[n/2:]},
	}
}

// source adapts a function to a Source without pre-warming.
type source func(context.Context) (appender.Object, error)

func (s source) Get(ctx context.Context) (appender.Object, error) { return s(ctx) }
func (source) DiscardReady()                                      {}

// fixture is a running Combiner over a store in memory with injected faults.
type fixture struct {
	*combine.Combiner
	t       *testing.T
	store   *mem.Bucket
	plan    *faulty.Plan
	stop    func()
	started time.Time
	callers sync.WaitGroup
}

// start runs a Combiner until the test ends. The caller need not set Identity, Objects or Caps in opts.
func start(t *testing.T, store mem.Options, opts combine.Options) *fixture {
	t.Helper()
	fx := &fixture{t: t, store: mem.New(store), plan: faulty.NewPlan(1), started: time.Now()}
	bucket := faulty.Wrap(fx.store, fx.plan)
	opts.Identity, opts.Appender.Caps = identity, bucket.Caps()
	if opts.Appender.Objects == nil {
		opts.Appender.Objects = source((&appender.Opener{Bucket: bucket, Identity: identity}).Open)
	}
	c, err := combine.New(opts)
	require.NoError(t, err)
	fx.Combiner, fx.stop = c, run(t, c.Run)
	t.Cleanup(fx.stop)
	return fx
}

// withCombiner runs test in a synctest bubble.
func withCombiner(t *testing.T, opts combine.Options, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) { test(t, start(t, mem.Options{}, opts)) })
}

// run runs f until the returned function is called, which waits for f's end.
func run(t *testing.T, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func (fx *fixture) elapsed() time.Duration { return time.Since(fx.started) }
func (fx *fixture) appends() int           { return fx.plan.Count(faulty.Append) }

func (fx *fixture) delayAppends(d time.Duration) {
	fx.plan.Set(faulty.Faults{Latency: faulty.Constant(d)}, faulty.Append)
}

// try uploads a small section and returns the error.
func (fx *fixture) try(ctx context.Context) error {
	_, err := fx.Copy(ctx, []frame.Section{section(0, 50)}, combine.Awaited)
	return err
}

func (fx *fixture) tryFor(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(fx.t.Context(), timeout)
	defer cancel()
	return fx.try(ctx)
}

// startUploads starts n uploads in fx.callers, each after the previous one has blocked.
func (fx *fixture) startUploads(n int) {
	for i := range n {
		fx.callers.Go(func() { fx.upload(section(i, 50)) })
		synctest.Wait()
	}
}

// upload uploads the sections and checks that they can be read back. It may be called from any goroutine.
func (fx *fixture) upload(sections ...frame.Section) combine.Result {
	fx.t.Helper()
	return fx.uploadAs(combine.Awaited, sections...)
}

func (fx *fixture) uploadAs(urgency combine.Urgency, sections ...frame.Section) combine.Result {
	fx.t.Helper()
	result, err := fx.Copy(fx.t.Context(), sections, urgency)
	if assert.NoError(fx.t, err) {
		fx.checkStored(result, sections...)
	}
	return result
}

// checkStored checks that the sections are stored at the result's location.
func (fx *fixture) checkStored(result combine.Result, sections ...frame.Section) {
	fx.t.Helper()
	b := make([]byte, result.Extent.Length)
	assert.NoError(fx.t, fx.store.ReadAt(fx.t.Context(), name(result), b, result.Extent.Position))
	checkFrame(fx.t, b, result, sections...)
}

func checkFrame(t *testing.T, b []byte, result combine.Result, sections ...frame.Section) {
	t.Helper()
	f, err := frame.Decode(b)
	if !assert.NoError(t, err) || !assert.Len(t, result.Entries, len(sections)) {
		return
	}
	assert.Equal(t, f.CRC32C, result.Extent.CRC32C)
	assert.Equal(t, identity.Incarnation, f.Index.Incarnation)
	for i, l := range result.Entries {
		assert.Equal(t, bytes.Join(sections[i].Chunks, nil), b[l.Position:][:l.Length])
	}
}

func name(result combine.Result) string { return result.Extent.Object.Name(identity.ClusterID) }

// objects returns the lengths of the store's objects by name.
func (fx *fixture) objects() map[string]int64 {
	fx.t.Helper()
	sizes := map[string]int64{}
	for o, err := range fx.store.List(fx.t.Context(), "") {
		require.NoError(fx.t, err)
		sizes[o.Name] = o.Size
	}
	return sizes
}
