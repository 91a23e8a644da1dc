package rpc

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends/quorum"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// slowZones answer when the test lets them.
type slowZones struct {
	Bucket
	asked, answer chan struct{}
}

func (z slowZones) Status() quorum.Status {
	z.asked <- struct{}{}
	<-z.answer
	return quorum.Status{}
}

// Unary requests are limited per connection, other connections are not affected, and places are released.
func TestUnaryRequestsAreBoundedByConnection(t *testing.T) {
	zones := slowZones{asked: make(chan struct{}, 100), answer: make(chan struct{})}
	s := New(Options{
		Bucket: zones, Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
	})
	g, _ := s.GRPC()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = g.Serve(l) }()
	defer g.Stop()
	dial := func() walbridgev1.WalServiceClient {
		conn, err := grpc.NewClient("unix:"+l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return walbridgev1.NewWalServiceClient(conn)
	}
	greedy, other := dial(), dial()
	ask := func(c walbridgev1.WalServiceClient) error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := c.GetStatus(ctx, &walbridgev1.GetStatusRequest{})
		return err
	}
	var all sync.WaitGroup
	begin := func(c walbridgev1.WalServiceClient) {
		all.Go(func() {
			if err := ask(c); err != nil {
				t.Error(err)
			}
		})
		<-zones.asked
	}
	for range maxUnary {
		begin(greedy)
	}
	if err := ask(greedy); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("one more than %d: %v", maxUnary, err)
	}
	begin(other)
	close(zones.answer)
	all.Wait()
	for ask(greedy) != nil { // Places are released shortly after the answers.
		if t.Context().Err() != nil {
			t.Fatal("no place came back")
		}
	}
}

// endless is a stream whose client reads nothing, so that sending blocks.
type endless struct {
	grpc.ServerStream
	ctx context.Context
}

func (e endless) Context() context.Context { return e.ctx }

func (e endless) SendMsg(any) error {
	<-e.ctx.Done()
	return e.ctx.Err()
}

// Only requests that hold a frame must finish within a minute. A listing or a Watch may take hours, unless its client
// stops reading or the service stops.
func TestStreamsEnd(t *testing.T) {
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
		{"list", walbridgev1.WalService_ListCombinedSegments_FullMethodName, wait(5 * time.Hour), 0, codes.OK, 5 * time.Hour},
		{"watch, stop", watch, wait(5 * time.Hour), time.Hour, codes.Unavailable, time.Hour},
		{"watch, nobody reads", watch, send, 0, codes.DeadlineExceeded, readTimeout},
		{"fetch", walbridgev1.WalService_FetchLogSegment_FullMethodName, wait(time.Hour), 0, codes.DeadlineExceeded, readTimeout},
		{"fetch, stop", walbridgev1.WalService_FetchLogSegment_FullMethodName, wait(time.Second), time.Millisecond, codes.OK, time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New(Options{Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry()})
				if tc.stopAfter > 0 {
					time.AfterFunc(tc.stopAfter, s.Stop)
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel() // Like gRPC when the interceptor returns.
				began := time.Now()
				err := s.boundStream(nil, endless{ctx: ctx}, &grpc.StreamServerInfo{FullMethod: tc.method, IsServerStream: true}, tc.handler)
				if took := time.Since(began); status.Code(err) != tc.code || took != tc.after {
					t.Errorf("ended after %v with %v, want %v after %v", took, err, tc.code, tc.after)
				}
			})
		})
	}
}
