package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"iter"
	"log/slog"
	"math"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/walbridge/walbridge/backends"
	harness "github.com/walbridge/walbridge/integration/harness/daemon"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

const (
	clusterID = "bench"
	brokerID  = 1
	// shimChunkBytes is the size of the chunks in which the shim sends an upload.
	shimChunkBytes = 256 << 10
)

// coreGroup measures the daemon's upload throughput with three buckets that discard the data. The baseline is a gRPC
// server that drops each request. Both run in this process.
func coreGroup(t *trial) []Row {
	daemon.TuneGC() // As in `walbridge serve`.
	const sections, sectionBytes = 30, 10 << 10
	request := newUpload(sections, sectionBytes)
	throughput := func(client walbridgev1.WalServiceClient) float64 {
		return sections * sectionBytes / 1e6 * uploadRate(t, client, request)
	}
	product, baseline := dial(t, startDaemon(t)), dial(t, startDropServer(t))
	interleave(1, product, baseline, throughput) // Warm up.
	busy := new(machine).measureBusy(t)
	ours, theirs := interleave(9, product, baseline, throughput)
	return []Row{{Name: "core.copy_throughput", Unit: "MB/s", Value: median(ours), Baseline: median(theirs), Busy: busy()}}
}

// newUpload returns a request with random records, in chunks of the shim's size.
func newUpload(partitions, sectionBytes int) harness.UploadRequest {
	var sections [][]byte
	for range partitions {
		records := make([]byte, sectionBytes-segmenttest.Overhead)
		_, _ = rand.Read(records) // It never fails.
		sections = append(sections, harness.NewBatch(records))
	}
	whole := harness.NewUpload(sections...).Restorable()
	request := harness.UploadRequest{whole[0]}
	for chunk := range slices.Chunk(slices.Concat(sections...), shimChunkBytes) {
		request = append(request, &walbridgev1.CopyLogSegmentDataRequest{
			Payload: &walbridgev1.CopyLogSegmentDataRequest_Chunk{Chunk: chunk},
		})
	}
	return append(request, whole[len(whole)-1])
}

// uploadRate keeps 32 requests in flight for a second, and returns the requests per second.
func uploadRate(t *trial, client walbridgev1.WalServiceClient, request harness.UploadRequest) float64 {
	var calls atomic.Int64
	var group sync.WaitGroup
	errs, start := make([]error, 32), time.Now()
	for i := range errs {
		group.Go(func() {
			for ; time.Since(start) < time.Second && errs[i] == nil; calls.Add(1) {
				_, errs[i] = request.Do(t.ctx, client)
			}
		})
	}
	group.Wait()
	require.NoError(t, cmp.Or(errs...))
	return float64(calls.Load()) / time.Since(start).Seconds()
}

// listen returns a listener on a new Unix socket.
func listen(t *trial) net.Listener {
	l, err := net.Listen("unix", filepath.Join(t.tempDir(""), "sock"))
	require.NoError(t, err)
	return l
}

func dial(t *trial, socket net.Addr) walbridgev1.WalServiceClient {
	conn, err := grpc.NewClient("unix://"+socket.String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.cleanup(conn.Close)
	return walbridgev1.NewWalServiceClient(conn)
}

func startDaemon(t *trial) net.Addr {
	c := config.Default()
	c.ClusterID, c.BrokerID, c.Quorum = clusterID, brokerID, 2
	c.Combine.Linger, c.Combine.MaxFramesPerObject = 0, 1
	l, isReady := listen(t), make(chan bool, 1)
	o := daemon.Options{
		Config: c, Version: "bench", Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
		OnReady: func() { isReady <- true },
	}
	for _, name := range []string{"a", "b", "c"} {
		o.Zones = append(o.Zones, backends.Zone{Name: name, Bucket: discardBucket{}})
	}
	t.background(func(ctx context.Context) error {
		defer close(isReady)
		return daemon.Run(ctx, l, o)
	})
	require.True(t, <-isReady, "the daemon did not start")
	return l.Addr()
}

// dropServer receives each request and drops it.
type dropServer struct {
	walbridgev1.UnimplementedWalServiceServer
}

func (dropServer) CopyLogSegmentData(stream walbridgev1.WalService_CopyLogSegmentDataServer) error {
	for {
		if _, err := stream.Recv(); errors.Is(err, io.EOF) {
			return stream.SendAndClose(&walbridgev1.CopyLogSegmentDataResponse{})
		} else if err != nil {
			return err
		}
	}
}

func startDropServer(t *trial) net.Addr {
	l, g := listen(t), grpc.NewServer()
	walbridgev1.RegisterWalServiceServer(g, dropServer{})
	t.background(func(context.Context) error { return g.Serve(l) })
	t.stopWith(g.Stop)
	return l.Addr()
}

// discardBucket verifies checksums and drops the data.
type discardBucket struct{}

func (discardBucket) Create(context.Context, string) (backends.Writer, error) {
	return discardWriter{}, nil
}

func (discardBucket) ReadAt(context.Context, string, []byte, int64) error {
	return backends.ErrNotFound
}

func (discardBucket) List(context.Context, string) iter.Seq2[backends.Object, error] {
	return func(func(backends.Object, error) bool) {}
}

func (discardBucket) Dirs(context.Context, string) ([]string, error)             { return nil, nil }
func (discardBucket) Delete(_ context.Context, names []string) ([]string, error) { return names, nil }
func (discardBucket) Seal(context.Context, string) error                         { return nil }
func (discardBucket) Caps() backends.Caps                                        { return backends.Caps{Appends: 1, MaxAppend: math.MaxInt32} }
func (discardBucket) Close() error                                               { return nil }

type discardWriter struct{}

func (discardWriter) Append(_ context.Context, p []byte, crc uint32) error {
	if backends.Checksum(p) != crc {
		return backends.ErrChecksum
	}
	return nil
}

func (discardWriter) Close(context.Context) error { return nil }
