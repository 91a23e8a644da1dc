package daemon_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

const (
	cluster = "5L6g3nShT-eMCtK--X86sw"
	broker  = 7
)

var id16 = bytes.Repeat([]byte{0xa1}, 16)

// testDaemon is a daemon over three zones in memory with injected faults.
type testDaemon struct {
	client    agenttest.Client
	conn      *grpc.ClientConn
	plans     []*faulty.Plan
	zones     []backends.Bucket
	listening chan struct{} // closed when its gRPC server has started
	ready     chan struct{} // closed when it accepts uploads
	done      chan error    // the result of Run
	stop      func() error
}

func start(t *testing.T, change func(*daemon.Options)) *testDaemon {
	t.Helper()
	return startOn(t, listenUnix(t), change)
}

func listenUnix(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "sock"))
	require.NoError(t, err)
	return l
}

// startOn starts a daemon and waits until it accepts uploads.
func startOn(t *testing.T, l net.Listener, change func(*daemon.Options)) *testDaemon {
	t.Helper()
	r := launch(t, l, change)
	select {
	case <-r.ready:
	case err := <-r.done:
		r.done <- nil
		require.FailNow(t, "the daemon did not start", err)
	}
	return r
}

// launch starts a daemon and does not wait for it.
func launch(t *testing.T, l net.Listener, change func(*daemon.Options)) *testDaemon {
	t.Helper()
	r := &testDaemon{listening: make(chan struct{}), ready: make(chan struct{}), done: make(chan error, 1)}
	c := config.Default()
	c.ClusterID, c.BrokerID, c.Quorum = cluster, broker, 2
	c.Limits.InflightBytes = 1 << 20
	c.Combine.Linger, c.Combine.MaxFramesPerObject = config.Duration(time.Millisecond), 1
	const long = config.Duration(time.Minute) // Tests of a timeout override it.
	c.Timeouts = config.Timeouts{Write: long, Copy: long}
	opts := daemon.Options{
		Config: c, Version: "test", Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
		OnListening: func() { close(r.listening) }, OnReady: func() { close(r.ready) },
	}
	for i, name := range []string{"a", "b", "c"} {
		plan := faulty.NewPlan(uint64(i))
		zone := mem.New(mem.Options{})
		r.plans, r.zones = append(r.plans, plan), append(r.zones, zone)
		opts.Zones = append(opts.Zones, backends.Zone{Name: name, Bucket: faulty.Wrap(zone, plan)})
	}
	if change != nil {
		change(&opts)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() { r.done <- daemon.Run(ctx, l, opts) }()
	r.stop = sync.OnceValue(func() error {
		cancel()
		return <-r.done
	})
	t.Cleanup(func() { require.NoError(t, r.stop()) })
	target, options := l.Addr().String(), []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}
	switch l := l.(type) {
	case *net.UnixListener:
		target = "unix:" + target
	case *bufconn.Listener:
		target = "passthrough:" + target
		dial := func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }
		options = append(options, grpc.WithContextDialer(dial))
	}
	var err error
	r.conn, err = grpc.NewClient(target, options...)
	require.NoError(t, err)
	t.Cleanup(func() { r.conn.Close() })
	r.client = agenttest.NewClient(r.conn)
	return r
}

// awaitExit returns the error with which the daemon stops by itself.
func (r *testDaemon) awaitExit() error {
	err := <-r.done
	r.done <- nil
	return err
}

// eventually polls until ok returns true.
func eventually(t *testing.T, condition string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(time.Millisecond) {
		require.False(t, time.Now().After(deadline), "timed out waiting until %s", condition)
	}
}

func (r *testDaemon) awaitInflight(t *testing.T, want uint64) {
	t.Helper()
	eventually(t, fmt.Sprint(want, " bytes are in flight"),
		func() bool { return r.status(t).GetInflightBytes() == want })
}

// gate blocks appends from when closed is set until open is called.
type gate struct {
	closed atomic.Bool
	opened chan struct{}
}

func (g *gate) open() { close(g.opened) }

// gateAppends puts a gate in front of all appends. It starts open, because the daemon writes its claims at startup.
func gateAppends(o *daemon.Options) *gate {
	g := &gate{opened: make(chan struct{})}
	for i := range o.Zones {
		o.Zones[i].Bucket = gatedBucket{o.Zones[i].Bucket, g}
	}
	return g
}

type gatedBucket struct {
	backends.Bucket
	gate *gate
}

func (h gatedBucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := h.Bucket.Create(ctx, name)
	return gatedWriter{w, h.gate}, err
}

type gatedWriter struct {
	backends.Writer
	gate *gate
}

func (w gatedWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	if w.gate.closed.Load() {
		select {
		case <-w.gate.opened:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return w.Writer.Append(ctx, p, crc)
}

// section returns a record batch of length bytes that matches the entries of header.
func section(length int) []byte {
	return segmenttest.BatchOf(bytes.Repeat([]byte("s"), length-segmenttest.Overhead), 100, 10, 4, 8888)
}

// header returns the upload header for sections with offsets 100 to 109 and leader epoch 4.
func header(sections ...[]byte) *walbridgev1.CopyHeader {
	h := &walbridgev1.CopyHeader{
		CombinedSegmentId: id16,
		Durability:        walbridgev1.Durability_DURABILITY_BACKUP,
	}
	for i, s := range sections {
		h.Entries = append(h.Entries, &framev1.Entry{
			TopicId: id16, Topic: "orders", Partition: int32(i), SegmentId: id16, Restorable: true, LeaderEpoch: 4,
			Lineage:    []*framev1.EpochStart{{Epoch: 1}, {Epoch: 4, StartOffset: 50}},
			BaseOffset: 100, LastOffset: 109, MaxTimestampMs: 1700000000000, LogDirId: id16, SegmentBytes: 1 << 30,
			Length: uint32(len(s)),
		})
	}
	return h
}

type (
	copyRequest  = walbridgev1.CopyLogSegmentDataRequest
	copyResponse = walbridgev1.CopyLogSegmentDataResponse
)

// startUpload sends only the header of an upload.
func (r *testDaemon) startUpload(t *testing.T, h *walbridgev1.CopyHeader) grpc.ClientStream {
	t.Helper()
	stream, err := r.client.CopyLogSegmentData(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&copyRequest{Payload: &walbridgev1.CopyLogSegmentDataRequest_Header{Header: h}}))
	return stream
}

// copyChunks sends a header, the chunks and a trailer with the checksums, and returns the response.
func (r *testDaemon) copyChunks(ctx context.Context, h *walbridgev1.CopyHeader, chunks [][]byte, crcs []uint32) (
	*copyResponse, error,
) {
	stream, err := r.client.CopyLogSegmentData(ctx)
	if err != nil {
		return nil, err
	}
	// The response has the error of a failed Send.
	_ = stream.Send(&copyRequest{Payload: &walbridgev1.CopyLogSegmentDataRequest_Header{Header: h}})
	for _, chunk := range chunks {
		_ = stream.Send(&copyRequest{Payload: &walbridgev1.CopyLogSegmentDataRequest_Chunk{Chunk: chunk}})
	}
	trailer := &walbridgev1.CopyTrailer{Crc32C: crcs}
	_ = stream.Send(&copyRequest{Payload: &walbridgev1.CopyLogSegmentDataRequest_Trailer{Trailer: trailer}})
	return stream.CloseAndRecv()
}

// copySections sends the sections after h in chunks of n bytes and returns the response.
func (r *testDaemon) copySections(ctx context.Context, h *walbridgev1.CopyHeader, n int, sections ...[]byte) (
	*copyResponse, error,
) {
	var crcs []uint32
	for _, s := range sections {
		crcs = append(crcs, backends.Checksum(s))
	}
	return r.copyChunks(ctx, h, slices.Collect(slices.Chunk(bytes.Join(sections, nil), n)), crcs)
}

// tryUpload uploads section(100).
func (r *testDaemon) tryUpload(ctx context.Context) (*copyResponse, error) {
	return r.copySections(ctx, header(section(100)), 100, section(100))
}

func (r *testDaemon) upload(t *testing.T) *copyResponse {
	t.Helper()
	resp, err := r.tryUpload(t.Context())
	require.NoError(t, err)
	return resp
}

// receiveAll returns the messages of a stream that was opened with the result err.
func receiveAll[M any](stream grpc.ServerStreamingClient[M], err error) (all []*M, _ error) {
	for err == nil {
		var m *M
		if m, err = stream.Recv(); err == nil {
			all = append(all, m)
		}
	}
	if errors.Is(err, io.EOF) {
		return all, nil
	}
	return nil, err
}

// wantStored checks that the entries of an upload can be fetched, and are the sections.
func (r *testDaemon) wantStored(t *testing.T, resp *copyResponse, sections ...[]byte) {
	t.Helper()
	require.Len(t, resp.GetSections(), len(sections))
	for i, want := range sections {
		got, err := r.client.Fetch(t.Context(), agenttest.Whole(resp.GetLocation(), resp.GetSections()[i]))
		require.NoError(t, err)
		require.Equal(t, want, got, "section %d", i)
	}
}

func (r *testDaemon) wantHealth(t *testing.T, service string, want grpc_health_v1.HealthCheckResponse_ServingStatus) {
	t.Helper()
	got, err := grpc_health_v1.NewHealthClient(r.conn).Check(t.Context(),
		&grpc_health_v1.HealthCheckRequest{Service: service})
	require.NoError(t, err)
	require.Equal(t, want, got.GetStatus(), service)
}

// wantError fails unless err has this code and reason.
func wantError(t *testing.T, err error, code codes.Code, reason string) {
	t.Helper()
	st := status.Convert(err)
	require.Equal(t, code, st.Code(), err)
	require.NotEmpty(t, st.Details(), err)
	info := st.Details()[0].(*errdetails.ErrorInfo)
	require.Equal(t, reason, info.GetReason(), err)
	require.Equal(t, "walbridge", info.GetDomain())
}
