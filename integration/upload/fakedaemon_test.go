//go:build integration

package upload_test

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// daemonSocket is the Unix socket that the agent connects to. Tests replace the server behind it.
type daemonSocket struct {
	path string
	stop func()
}

// server serves a listener until it is closed, and then closes all connections.
type server func(net.Listener)

func (d *daemonSocket) close() {
	if d.stop != nil {
		d.stop()
		d.stop = nil
	}
}

// serve closes the current server and starts s.
func (d *daemonSocket) serve(t *testing.T, s server) {
	t.Helper()
	d.close()
	l, err := net.Listen("unix", d.path)
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { s(l) })
	d.stop = func() {
		_ = l.Close()
		running.Wait()
	}
}

// rawServer calls handle in a new goroutine for each connection.
func rawServer(handle func(net.Conn)) server {
	return func(l net.Listener) {
		var handlers sync.WaitGroup
		defer handlers.Wait()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			defer c.Close()
			handlers.Go(func() { handle(c) })
		}
	}
}

// proxyTo forwards connections to the socket at path, and delays each chunk of the responses.
func proxyTo(path string, delay time.Duration) server {
	return rawServer(func(c net.Conn) {
		defer c.Close()
		upstream, err := net.Dial("unix", path)
		if err != nil {
			return
		}
		go func() {
			defer upstream.Close()
			_, _ = io.Copy(upstream, c)
		}()
		_, _ = io.Copy(delayedWriter{c, delay}, upstream)
	})
}

type delayedWriter struct {
	io.Writer
	delay time.Duration
}

func (w delayedWriter) Write(p []byte) (int, error) {
	time.Sleep(w.delay)
	return w.Writer.Write(p)
}

func discardInput(c net.Conn) { _, _ = io.Copy(io.Discard, c) }

func sendGarbage(c net.Conn) {
	_, _ = c.Write(randomBytes(4096))
	discardInput(c)
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // It never fails.
	return b
}

type copyStream = walbridgev1.WalService_CopyLogSegmentDataServer

type fakeWalService struct {
	walbridgev1.UnimplementedWalServiceServer
	handleCopy func(copyStream) error
}

func (f fakeWalService) CopyLogSegmentData(s copyStream) error { return f.handleCopy(s) }

// grpcServer implements only CopyLogSegmentData.
func grpcServer(handleCopy func(copyStream) error) server {
	return func(l net.Listener) {
		g := grpc.NewServer()
		defer g.Stop()
		walbridgev1.RegisterWalServiceServer(g, fakeWalService{handleCopy: handleCopy})
		_ = g.Serve(l) // Fails when the listener is closed.
	}
}

func hang(s copyStream) error {
	<-s.Context().Done()
	return s.Context().Err()
}

func rejectAsFull(copyStream) error {
	st, err := status.New(codes.ResourceExhausted, "buffer full").
		WithDetails(&errdetails.ErrorInfo{Domain: "walbridge", Reason: "FULL"})
	return cmp.Or(err, st.Err())
}

// ackEmpty acknowledges an upload with a response that has no fields.
func ackEmpty(s copyStream) error {
	if _, err := drain(s); err != nil {
		return err
	}
	return s.SendAndClose(&walbridgev1.CopyLogSegmentDataResponse{})
}

// ackInvalid acknowledges an upload with a random extent and wrong entry locations.
func ackInvalid(s copyStream) error {
	header, err := drain(s)
	if err != nil {
		return err
	}
	response := &walbridgev1.CopyLogSegmentDataResponse{
		CombinedSegmentId: header.GetCombinedSegmentId(), Extent: randomBytes(1 << 20),
	}
	for i := range header.GetEntries() {
		response.Entries = append(response.Entries, &walbridgev1.EntryLocation{Position: uint32(i) << 30, Length: 1})
	}
	return s.SendAndClose(response)
}

// drain receives a whole upload request and returns its header.
func drain(s copyStream) (*walbridgev1.CopyHeader, error) {
	first, err := s.Recv()
	for err == nil {
		_, err = s.Recv()
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	return first.GetHeader(), nil
}
