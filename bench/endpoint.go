package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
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

// endpoint is a WalService server on a Unix socket, with a client connected to it.
type endpoint struct {
	path   string
	client walbridgev1.WalServiceClient
	conn   *grpc.ClientConn
	cancel context.CancelFunc
	done   chan error
	dir    string
}

// newEndpoint returns an endpoint on a new socket, and the listener for its server.
func newEndpoint() (*endpoint, net.Listener, error) {
	dir, err := os.MkdirTemp("", "walbridge-bench-")
	if err != nil {
		return nil, nil, err
	}
	path := filepath.Join(dir, "sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	s, err := dialEndpoint(path)
	if err != nil {
		return nil, nil, errors.Join(err, l.Close(), os.RemoveAll(dir))
	}
	s.dir, s.done = dir, make(chan error, 1)
	return s, l, nil
}

func startInProcessDaemon(zones []*discardBucket, linger time.Duration) (*endpoint, error) {
	s, l, err := newEndpoint()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	ready := make(chan struct{})
	go func() { s.done <- daemon.Run(ctx, l, daemonOptions(clusterID, zones, linger, func() { close(ready) })) }()
	select {
	case <-ready:
		return s, nil
	case err := <-s.done:
		cancel()
		return nil, errors.Join(errors.New("the daemon did not start"), err, s.conn.Close(), os.RemoveAll(s.dir))
	}
}

func daemonOptions(cluster string, zones []*discardBucket, linger time.Duration, ready func()) daemon.Options {
	c := config.Default()
	c.ClusterID, c.BrokerID, c.Quorum, c.Relay.Listen = cluster, brokerID, len(zones)/2+1, ""
	c.Combine.Linger, c.Combine.MaxFramesPerObject = config.Duration(linger), 1
	c.Timeouts.Drain = config.Duration(5 * time.Second)
	o := daemon.Options{
		Config: c, Version: "bench",
		Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(), OnReady: ready,
	}
	for i, z := range zones {
		o.Zones = append(o.Zones, backends.Zone{Name: string(rune('a' + i)), Bucket: z})
	}
	return o
}

// target returns the gRPC target of the socket.
func (s *endpoint) target() string { return "unix://" + s.path }

func (s *endpoint) stop() error {
	err := s.conn.Close()
	s.cancel()
	return errors.Join(err, <-s.done, os.RemoveAll(s.dir))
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

func startDropServer() (*endpoint, error) {
	s, l, err := newEndpoint()
	if err != nil {
		return nil, fmt.Errorf("baseline: %w", err)
	}
	g := grpc.NewServer()
	walbridgev1.RegisterWalServiceServer(g, dropServer{})
	s.cancel = g.Stop
	go func() { s.done <- g.Serve(l) }()
	return s, nil
}

// sendBufferBytes is the shim's SO_SNDBUF. It holds a whole request.
const sendBufferBytes = 1 << 20

// dialEndpoint connects to a server, which may be in another process.
func dialEndpoint(path string) (*endpoint, error) {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		var set error
		err := c.Control(func(fd uintptr) {
			set = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, sendBufferBytes)
		})
		return errors.Join(err, set)
	}}
	conn, err := grpc.NewClient("passthrough:///"+path, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, path string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", path)
		}))
	if err != nil {
		return nil, err
	}
	return &endpoint{path: path, conn: conn, client: walbridgev1.NewWalServiceClient(conn)}, nil
}
