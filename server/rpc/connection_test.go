package rpc

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/walbridge/walbridge/backends/quorum"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/fork"
	"github.com/walbridge/walbridge/server/daemon/socketauth"
	"github.com/walbridge/walbridge/server/relay"
)

// blockingBucket blocks Status until unblock is closed.
type blockingBucket struct {
	Bucket
	entered, unblock chan struct{}
}

func (z blockingBucket) Status() quorum.Status {
	z.entered <- struct{}{}
	<-z.unblock
	return quorum.Status{}
}

// The limit does not affect other connections, and slots are released.
func TestUnaryRequestsAreBoundedByConnection(t *testing.T) {
	zones := blockingBucket{entered: make(chan struct{}, 100), unblock: make(chan struct{})}
	s := New(Options{
		Identity: Identity{ClusterID: "c"}, Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
	})
	s.Bind(Broker{Bucket: zones, Relay: new(relay.Relay), Fork: fork.NewDetector("c", 1, nil, nil)})
	g, _ := s.GRPC()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	require.NoError(t, err)
	go func() { _ = g.Serve(l) }()
	defer g.Stop()
	dial := func() walbridgev1.AdminServiceClient {
		conn, err := grpc.NewClient("unix:"+l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		return walbridgev1.NewAdminServiceClient(conn)
	}
	greedy, other := dial(), dial()
	getStatus := func(c walbridgev1.AdminServiceClient) error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := c.GetStatus(ctx, &walbridgev1.GetStatusRequest{})
		return err
	}
	var all sync.WaitGroup
	begin := func(c walbridgev1.AdminServiceClient) {
		all.Go(func() {
			if err := getStatus(c); err != nil {
				t.Error(err)
			}
		})
		<-zones.entered
	}
	for range maxUnary {
		begin(greedy)
	}
	if err := getStatus(greedy); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("request beyond the limit of %d: %v, want ResourceExhausted", maxUnary, err)
	}
	begin(other)
	close(zones.unblock)
	all.Wait()
	for getStatus(greedy) != nil { // Slots are released shortly after the responses.
		if t.Context().Err() != nil {
			t.Fatal("no slot was released")
		}
	}
}

// Each open stream can hold a message of several megabytes, so more connections must not allow more calls.
func TestReadOnlyCallsAreBoundedInTotal(t *testing.T) {
	s := New(Options{Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry()})
	watch := func(peer socketauth.Peer) error {
		ctx := connectionTagger{}.TagConn(t.Context(), &stats.ConnTagInfo{RemoteAddr: peer})
		_, err := s.admit(ctx, &tap.Info{FullMethodName: "/grpc.health.v1.Health/Watch"})
		return err
	}
	monitor := socketauth.Peer{IsReadOnly: true}
	for range maxReadOnly {
		require.NoError(t, watch(monitor))
	}
	require.Equal(t, codes.ResourceExhausted, status.Code(watch(monitor)))
	require.NoError(t, watch(socketauth.Peer{}), "a call of the broker")
}

// stalledStream blocks in SendMsg, like a stream whose client has stopped reading.
type stalledStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (e stalledStream) Context() context.Context { return e.ctx }

func (e stalledStream) SendMsg(any) error {
	<-e.ctx.Done()
	return e.ctx.Err()
}

// Listings and similar streams last until the client stalls or the service stops.
func TestStreamTimeouts(t *testing.T) {
	wait := func(d time.Duration) grpc.StreamHandler {
		return func(_ any, stream grpc.ServerStream) error {
			select {
			case <-time.After(d):
				return nil
			case <-stream.Context().Done():
				return stream.Context().Err()
			}
		}
	}
	send := func(_ any, stream grpc.ServerStream) error { return stream.SendMsg(nil) }
	const watch = "/grpc.health.v1.Health/Watch"
	for _, tc := range []struct {
		name, method string
		handler      grpc.StreamHandler
		stopAfter    time.Duration
		code         codes.Code
		after        time.Duration
	}{
		{"watch", watch, wait(5 * time.Hour), 0, codes.OK, 5 * time.Hour},
		{"list", walbridgev1.AdminService_ListFrames_FullMethodName, wait(5 * time.Hour), 0, codes.OK, 5 * time.Hour},
		{"watch, stop", watch, wait(5 * time.Hour), time.Hour, codes.Unavailable, time.Hour},
		{"watch, stalled client", watch, send, 0, codes.DeadlineExceeded, readTimeout},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New(Options{Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry()})
				if tc.stopAfter > 0 {
					time.AfterFunc(tc.stopAfter, s.Stop)
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel() // Like gRPC when the interceptor returns.
				start := time.Now()
				err := s.boundStream(nil, stalledStream{ctx: ctx},
					&grpc.StreamServerInfo{FullMethod: tc.method, IsServerStream: true}, tc.handler)
				if took := time.Since(start); status.Code(err) != tc.code || took != tc.after {
					t.Errorf("ended after %v with %v, want %v after %v", took, err, tc.code, tc.after)
				}
			})
		})
	}
}

// A client that does not read holds the memory of at most maxReads sections of the backup, for at most readTimeout.
func TestReadLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(connectionTagger{}.TagConn(t.Context(), &stats.ConnTagInfo{}))
		defer cancel() // Like gRPC when the calls end.
		var running atomic.Int32
		var calls sync.WaitGroup
		start := time.Now()
		for range 2 * maxReads {
			calls.Go(func() {
				err := withReadLimits(ctx, func(context.Context) error {
					running.Add(1)
					return stalledStream{ctx: ctx}.SendMsg(nil)
				})
				assert.Equal(t, codes.DeadlineExceeded, status.Code(toStatus(err)))
			})
		}
		calls.Wait()
		require.Equal(t, readTimeout, time.Since(start))
		require.EqualValues(t, maxReads, running.Load())
	})
}
