package combine_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/combine"
	"github.com/walbridge/walbridge/server/frame"
)

var identity = frame.Identity{ClusterID: "c", BrokerID: 1, Incarnation: 7}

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

func content(s frame.Section) string {
	var b []byte
	for _, c := range s.Chunks {
		b = append(b, c...)
	}
	return string(b)
}

// opener adapts an Opener to a Source without pre-warming.
type opener struct{ combine.Opener }

func (o *opener) Get(ctx context.Context) (combine.Object, error) { return o.Open(ctx) }

// fixture is a running Combiner over a store in memory with injected faults.
type fixture struct {
	*combine.Combiner
	t     *testing.T
	store *mem.Bucket
	plan  *faulty.Plan
	stop  func()
}

// start runs a Combiner over a store; plan sets the latency of its appends. The caller need not set Identity, Objects
// or Caps in opts.
func start(t *testing.T, store *mem.Bucket, opts combine.Options) *fixture {
	t.Helper()
	fx := &fixture{t: t, store: store, plan: faulty.NewPlan(1)}
	bucket := faulty.Wrap(store, fx.plan)
	opts.Identity, opts.Caps = identity, bucket.Caps()
	if opts.Objects == nil {
		opts.Objects = &opener{combine.Opener{
			Bucket: bucket, Identity: identity, Logger: slog.New(slog.DiscardHandler),
		}}
	}
	c, err := combine.New(opts)
	require.NoError(t, err)
	fx.Combiner = c
	fx.stop = run(t, c.Run)
	return fx
}

// run runs f until the returned function is called, which waits for f's end.
func run(t *testing.T, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

// upload uploads one section and checks that it can be read back.
func (fx *fixture) upload(s frame.Section) combine.Result {
	fx.t.Helper()
	result, err := fx.Copy(fx.t.Context(), []frame.Section{s}, 0)
	require.NoError(fx.t, err)
	fx.checkStored(result, s)
	return result
}

// checkStored checks that the sections are stored at the result's location.
func (fx *fixture) checkStored(result combine.Result, sections ...frame.Section) {
	fx.t.Helper()
	b := make([]byte, result.Extent.Length)
	require.NoError(fx.t, fx.store.ReadAt(fx.t.Context(), name(result), b, result.Extent.Position))
	checkFrame(fx.t, b, result, sections...)
}

func checkFrame(t *testing.T, b []byte, result combine.Result, sections ...frame.Section) {
	t.Helper()
	f, err := frame.Decode(b)
	require.NoError(t, err)
	if f.CRC32C != result.Extent.CRC32C || f.Index.Incarnation != identity.Incarnation {
		t.Fatalf("extent %v of a frame with crc32c %08x by %v", result.Extent, f.CRC32C, f.Index)
	}
	if len(result.Entries) != len(sections) {
		t.Fatalf("%d locations for %d sections", len(result.Entries), len(sections))
	}
	for i, l := range result.Entries {
		if got := string(b[l.Position : l.Position+l.Length]); got != content(sections[i]) {
			t.Fatalf("entry %d of partition %d has the wrong content", i, sections[i].Entry.Partition)
		}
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
