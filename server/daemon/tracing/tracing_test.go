package tracing

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/daemon/tracing/tracingtest"
)

func TestSpansReachTheCollector(t *testing.T) {
	got, err := tracingtest.Start()
	require.NoError(t, err)
	t.Cleanup(got.Close)
	tracer, err := New(t.Context(), Options{
		Endpoint: got.Endpoint(), Headers: "authorization=token", SampleRatio: 1, Version: "v",
	})
	require.NoError(t, err)
	tracer.SetBroker("c", 1)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	service := grpc.NewServer(tracer.Server())
	grpc_health_v1.RegisterHealthServer(service, health.NewServer())
	go func() { _ = service.Serve(l) }()
	t.Cleanup(service.Stop)
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	ctx := metadata.AppendToOutgoingContext(t.Context(), "traceparent", parent)
	_, err = grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	require.NoError(t, err)
	b := tracer.Wrap(mem.New(mem.Options{}), "zone-a")
	w, err := b.Create(t.Context(), "object")
	require.NoError(t, err)
	require.NoError(t, w.Append(t.Context(), []byte("x"), backends.Checksum([]byte("x"))))
	_ = b.ReadAt(t.Context(), "nothing", []byte("x"), 0)
	service.GracefulStop() // A request's span ends after its response.
	require.NoError(t, tracer.Close(t.Context()))
	names := map[string]*tracev1.Span{}
	for _, s := range got.Spans() {
		names[s.GetName()] = s
	}
	check := names["grpc.health.v1.Health/Check"]
	require.Equal(t, parent, fmt.Sprintf("00-%x-%x-01", check.GetTraceId(), check.GetParentSpanId()))
	require.Len(t, names["zone.append"].GetAttributes(), 3)
	require.NotEqual(t, tracev1.Status_STATUS_CODE_ERROR, names["zone.append"].GetStatus().GetCode())
	require.Equal(t, tracev1.Status_STATUS_CODE_ERROR, names["zone.read"].GetStatus().GetCode())
	require.Equal(t, []string{"token"}, got.Header("authorization"))
}

func TestConformance(t *testing.T) {
	tracer, err := New(t.Context(), Options{Endpoint: "http://127.0.0.1:1"})
	require.NoError(t, err)
	backendtest.Run(t, func(t *testing.T) backends.Bucket { return tracer.Wrap(mem.New(mem.Options{}), "zone") })
}
