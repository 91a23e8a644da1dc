package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon"
)

const (
	clusterID = "bench"
	brokerID  = 1
)

// listen returns a listener on a new Unix socket.
func listen(t *trial) net.Listener {
	l, err := net.Listen("unix", filepath.Join(t.tempDir(""), "sock"))
	require.NoError(t, err)
	return l
}

// startDaemon runs a daemon in this process, and returns the path of its socket.
func startDaemon(t *trial, cluster string, zones []*discardBucket, linger time.Duration) (socket string) {
	c := config.Default()
	c.ClusterID, c.BrokerID, c.Quorum, c.Relay.Listen = cluster, brokerID, len(zones)/2+1, ""
	c.Combine.Linger, c.Combine.MaxFramesPerObject = config.Duration(linger), 1
	c.Timeouts.Drain = config.Duration(5 * time.Second)
	l, isReady := listen(t), make(chan bool, 1)
	o := daemon.Options{
		Config: c, Version: "bench", Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
		OnReady: func() { isReady <- true },
	}
	for i, z := range zones {
		o.Zones = append(o.Zones, backends.Zone{Name: string(rune('a' + i)), Bucket: z})
	}
	t.background(func(ctx context.Context) error {
		defer close(isReady)
		return daemon.Run(ctx, l, o)
	})
	require.True(t, <-isReady, "the daemon did not start")
	return l.Addr().String()
}

// dropServer is the baseline server: it receives each request and drops it.
type dropServer struct {
	walbridgev1.UnimplementedWalServiceServer
}

func (dropServer) CopyLogSegmentData(stream grpc.ClientStreamingServer[
	walbridgev1.CopyLogSegmentDataRequest, walbridgev1.CopyLogSegmentDataResponse],
) error {
	for {
		_, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return stream.SendAndClose(&walbridgev1.CopyLogSegmentDataResponse{})
		}
		if err != nil {
			return err
		}
	}
}

func startDropServer(t *trial) (socket string) {
	l, g := listen(t), grpc.NewServer()
	walbridgev1.RegisterWalServiceServer(g, dropServer{})
	t.background(func(context.Context) error { return g.Serve(l) })
	t.stopWith(g.Stop)
	return l.Addr().String()
}

// sendBufferBytes is the shim's SO_SNDBUF. It holds a whole request.
const sendBufferBytes = 1 << 20

// dial connects to a server, which may be in another process.
func dial(t *trial, socket string) *grpc.ClientConn {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		var set error
		err := c.Control(func(fd uintptr) {
			set = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, sendBufferBytes)
		})
		return errors.Join(err, set)
	}}
	conn, err := grpc.NewClient("passthrough:///"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, path string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", path)
		}))
	require.NoError(t, err)
	t.cleanup(conn.Close)
	return conn
}
