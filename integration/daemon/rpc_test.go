//go:build integration

package daemon_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/internal/sim"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

func TestUploadSurvivesCrashAndBucketLoss(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, "")
	request, sections := randomUpload(t, 5, 300<<10)
	response := mustUpload(t, d, request)
	require.NotEmpty(t, response.GetLocation())
	require.LessOrEqual(t, len(response.GetLocation()), 64)
	requireStored(t, d, request, response, sections)

	d.Kill()
	loseBucket(t, d, "zone-a")
	require.NoError(t, file.Init(d.ZoneDir("zone-a")))
	require.NoError(t, d.Start(t.Context()))
	requireStored(t, d, request, response, sections)
}

func TestShutdownDrainsAcceptedUploads(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, "")
	request, sections := randomUpload(t, 2, 100<<10)
	finish := beginUpload(t.Context(), t, d, request)
	awaitInflight(t, d, 200<<10)
	stopped := make(chan error, 1)
	go func() { stopped <- d.Stop(t.Context()) }()
	fixture.Eventually(t, "new requests are rejected", func(ctx context.Context) error {
		_, err := d.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{})
		return fixture.ErrorUnless(status.Code(err) == codes.Unavailable, "GetStatus returned %v", status.Code(err))
	})
	response := finish()
	require.NoError(t, <-stopped)
	require.NoError(t, d.Start(t.Context()))
	requireStored(t, d, request, response, sections)
}

func TestInflightLimit(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, "limits: {inflight_bytes: 32MiB}\n")
	const almostAll = 32<<20 - 100<<10
	finish := beginUpload(t.Context(), t, d, newUpload(almostAll))
	awaitInflight(t, d, almostAll)
	_, err := newUpload(200<<10).Do(t.Context(), d.Client())
	requireStatus(t, err, codes.ResourceExhausted, "FULL")
	finish()
	awaitInflight(t, d, 0)
	mustUpload(t, d, newUpload(200<<10))
}

func TestRPCErrors(t *testing.T) {
	t.Parallel()
	d := startDaemon(t, "")
	stored := mustUpload(t, d, newUpload(1000))
	section := stored.GetSections()[0]
	t.Run("wrong broker", func(t *testing.T) {
		_, err := newUpload(1000).Do(asBroker(t, brokerID+1), d.Client())
		requireStatus(t, err, codes.FailedPrecondition, "IDENTITY")
	})
	t.Run("canceled upload releases memory", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		beginUpload(ctx, t, d, newUpload(2000))
		awaitInflight(t, d, 2000)
		cancel()
		awaitInflight(t, d, 0)
	})
	t.Run("fetch out of range", func(t *testing.T) {
		_, err := d.Client().Fetch(t.Context(), agenttest.Part(stored.GetLocation(), section, 1000, 2000))
		requireStatus(t, err, codes.OutOfRange, "RANGE")
	})
	t.Run("corrupt extent", func(t *testing.T) {
		extent := slices.Clone(stored.GetLocation())
		extent[len(extent)-1] ^= 1
		_, err := d.Client().Fetch(t.Context(), agenttest.Part(extent, section, 0, 10))
		requireStatus(t, err, codes.InvalidArgument, "INVALID")
	})
}

func TestReflection(t *testing.T) {
	t.Parallel()
	stream, err := reflectionv1.NewServerReflectionClient(startDaemon(t, "").Conn()).ServerReflectionInfo(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&reflectionv1.ServerReflectionRequest{
		MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{},
	}))
	response, err := stream.Recv()
	require.NoError(t, err)
	require.NoError(t, checkContains(response.String(), `"walbridge.v1.WalService"`, `"walbridge.v1.AdminService"`, `"grpc.health.v1.Health"`))
}

// randomUpload returns an upload for n partitions, each with one record batch of size bytes.
func randomUpload(t *testing.T, n, size int) (request daemon.UploadRequest, sections [][]byte) {
	t.Helper()
	random := newRandom(t)
	for range n {
		records := make([]byte, size-segmenttest.Overhead)
		_, _ = random.Read(records)
		sections = append(sections, daemon.NewBatch(records))
	}
	return daemon.NewUpload(sections...).Restorable(), sections
}

func newRandom(t *testing.T) *rand.ChaCha8 {
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], sim.Seed(t))
	return rand.NewChaCha8(key)
}

// beginUpload sends the header and the first byte of a request. finish sends the remainder.
func beginUpload(ctx context.Context, t *testing.T, d *daemon.Daemon, request daemon.UploadRequest) (
	finish func() *walbridgev1.CopyLogSegmentDataResponse,
) {
	t.Helper()
	stream, err := d.Client().CopyLogSegmentData(ctx)
	require.NoError(t, err)
	require.NoError(t, request[:2].Send(stream))
	return func() *walbridgev1.CopyLogSegmentDataResponse {
		require.NoError(t, request[2:].Send(stream))
		response, err := stream.CloseAndRecv()
		require.NoError(t, err)
		return response
	}
}

// requireStored reads every section back, in full and in part.
func requireStored(t *testing.T, d *daemon.Daemon, request daemon.UploadRequest,
	response *walbridgev1.CopyLogSegmentDataResponse, sections [][]byte,
) {
	t.Helper()
	for i, section := range sections {
		entry, stored := request.Header().GetEntries()[i], response.GetSections()[i]
		stored.TopicId, stored.Partition = entry.GetTopicId(), entry.GetPartition()
		for _, r := range []struct{ first, last int }{{0, 1 << 40}, {i, len(section) / 2}} {
			got, err := d.Client().Fetch(t.Context(), agenttest.Part(response.GetLocation(), stored, int64(r.first), int64(r.last)))
			require.NoError(t, err)
			require.True(t, bytes.Equal(section[r.first:min(r.last+1, len(section))], got), "section %d, %+v", i, r)
		}
	}
}

func awaitInflight(t *testing.T, d *daemon.Daemon, want uint64) {
	t.Helper()
	fixture.Eventually(t, fmt.Sprint(want, " bytes are in flight"), func(ctx context.Context) error {
		s, err := d.Client().GetStatus(ctx, &walbridgev1.GetStatusRequest{})
		return cmp.Or(err, fixture.ErrorUnless(s.GetInflightBytes() == want, "%d bytes in flight", s.GetInflightBytes()))
	})
}

// requireStatus checks a gRPC error's code and its ErrorInfo reason.
func requireStatus(t *testing.T, err error, code codes.Code, reason string) {
	t.Helper()
	require.Equal(t, code, status.Code(err), "%v", err)
	var reasons []string
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			reasons = append(reasons, info.GetReason())
		}
	}
	require.Contains(t, reasons, reason)
}
