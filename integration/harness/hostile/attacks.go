package hostile

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/internal/sleep"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/rpc/agenttest"
)

const (
	attackConnections    = 10
	streamsPerConnection = 40
	attackInterval       = 5 * time.Millisecond
)

func sendOversizedMessages(ctx context.Context, target Target) error {
	client := newHTTP2Client(ctx, target.Daemon)
	for sleep.For(ctx, attackInterval) == nil {
		postMessage(ctx, client, math.MaxUint32, zeroReader{})
	}
	return nil
}

// sendIncompleteMessages sends all but the last byte of maximum-size messages.
func sendIncompleteMessages(ctx context.Context, target Target) error {
	const length = 4<<20 - 1
	stalled, writer := io.Pipe()
	context.AfterFunc(ctx, func() { writer.CloseWithError(ctx.Err()) })
	var group sync.WaitGroup
	for range attackConnections {
		client := newHTTP2Client(ctx, target.Daemon)
		for range streamsPerConnection {
			group.Go(func() {
				for ; ctx.Err() == nil; _ = sleep.For(ctx, time.Second) {
					postMessage(ctx, client, length, io.MultiReader(io.LimitReader(zeroReader{}, length-1), stalled))
				}
			})
		}
	}
	group.Wait()
	return nil
}

// trickleUploads announces maximum-size uploads and sends one byte per second.
func trickleUploads(ctx context.Context, target Target) error {
	request := target.newUpload(1)
	request.Header().Entries[0].Length = 32 << 20
	var group sync.WaitGroup
	for range attackConnections {
		client, err := dial(ctx, target.Daemon)
		if err != nil {
			return err
		}
		for i := range time.Duration(streamsPerConnection) {
			group.Go(func() {
				// Stagger the streams, so that the attacker's own CPU usage does not distort the latency.
				for delay := i * time.Second / streamsPerConnection; sleep.For(ctx, delay) == nil; delay = time.Second {
					stream, streamErr := client.CopyLogSegmentData(ctx)
					for next := request[0]; streamErr == nil && stream.Send(next) == nil; next = request[1] {
						streamErr = sleep.For(ctx, time.Second)
					}
				}
			})
		}
	}
	group.Wait()
	return nil
}

// holdIdleConnections opens 10,000 connections and then keeps replacing the oldest.
func holdIdleConnections(ctx context.Context, target Target) error {
	var open []net.Conn
	for sleep.For(ctx, attackInterval) == nil {
		for range 50 {
			conn, err := net.Dial("unix", target.Daemon.Socket())
			if err != nil {
				break
			}
			if open = append(open, conn); len(open) > 10_000 {
				_ = open[0].Close()
				open = open[1:]
			}
		}
	}
	for _, conn := range open {
		_ = conn.Close()
	}
	return nil
}

func cancelUploads(ctx context.Context, target Target) error {
	header := target.newUpload(1 << 20)[0]
	client, err := dial(ctx, target.Daemon)
	if err != nil {
		return err
	}
	for sleep.For(ctx, attackInterval) == nil {
		for range 20 {
			call, cancel := context.WithCancel(ctx)
			if stream, err := client.CopyLogSegmentData(call); err == nil {
				_ = stream.Send(header)
			}
			cancel()
		}
	}
	return nil
}

func leaveFetchesUnread(ctx context.Context, target Target) error {
	connected, disconnect := context.WithCancel(context.WithoutCancel(ctx)) // Canceling ctx must not fail the upload.
	defer disconnect()
	uploader, err := dial(connected, target.Daemon)
	if err != nil {
		return err
	}
	stored, err := target.newUpload(3<<20).Do(connected, uploader)
	if err != nil {
		return err
	}
	request := agenttest.Whole(stored.GetLocation(), stored.GetSections()[0])
	for range attackConnections {
		client, dialErr := dial(ctx, target.Daemon)
		if dialErr != nil {
			return dialErr
		}
		for range streamsPerConnection {
			_, _ = client.FetchLogSegment(ctx, request) // The daemon may reject the connection.
		}
	}
	<-ctx.Done()
	return nil
}

func sendRandomBytes(ctx context.Context, target Target) error {
	const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], target.Seed)
	random := rand.NewChaCha8(key)
	for sleep.For(ctx, attackInterval) == nil {
		data := make([]byte, 1+random.Uint64()%(64<<10))
		_, _ = random.Read(data)
		if random.Uint64()%2 == 0 {
			data = append([]byte(http2Preface), data...)
		}
		if conn, err := net.Dial("unix", target.Daemon.Socket()); err == nil {
			_ = conn.SetDeadline(time.Now().Add(100 * time.Millisecond))
			_, _ = conn.Write(data)
			_ = conn.Close()
		}
	}
	return nil
}

// sendInvalidFields sends negative, overflowing and out-of-range values, all of which the daemon must reject.
func sendInvalidFields(ctx context.Context, target Target) error {
	connected, disconnect := context.WithCancel(context.WithoutCancel(ctx)) // Canceling ctx must not fail a request.
	defer disconnect()
	client, err := dial(connected, target.Daemon)
	if err != nil {
		return err
	}
	var accepted []error
	checkRejected := func(request any, err error) {
		rejected := []codes.Code{codes.InvalidArgument, codes.FailedPrecondition, codes.ResourceExhausted}
		if !slices.Contains(rejected, status.Code(err)) {
			accepted = append(accepted, fmt.Errorf("request %v was not rejected: %v", request, status.Convert(err)))
		}
		_ = sleep.For(ctx, attackInterval)
	}
	invalidSection := &walbridgev1.SectionRange{Position: math.MaxUint32, Length: math.MaxUint32}
	for ctx.Err() == nil && len(accepted) == 0 {
		for _, corrupt := range []func(*walbridgev1.CopyHeader){
			func(h *walbridgev1.CopyHeader) { h.Entries[0].Length = math.MaxUint32 },
			func(h *walbridgev1.CopyHeader) { h.Entries[0].BaseOffset, h.Entries[0].LastOffset = -5, -1 },
			func(h *walbridgev1.CopyHeader) { h.Entries[0].LastOffset = math.MinInt64 },
			func(h *walbridgev1.CopyHeader) { h.Entries[0].Partition = -1 },
			func(h *walbridgev1.CopyHeader) { h.Entries[0].Topic = "../../etc/passwd" },
		} {
			request := daemon.NewUpload(daemon.NewBatch(make([]byte, 100))).Restorable()
			corrupt(request.Header())
			_, err = request.Do(connected, client)
			checkRejected(request.Header(), err)
		}
		for _, request := range []*walbridgev1.FetchLogSegmentRequest{
			agenttest.Part(make([]byte, 64), invalidSection, math.MinInt64, math.MaxInt64),
			agenttest.Whole(nil, invalidSection),
			agenttest.Whole([]byte{0: 1, 63: 0}, &walbridgev1.SectionRange{Length: 1}), // Only the extent's version is valid.
			agenttest.Whole([]byte{0}, &walbridgev1.SectionRange{Length: 1}),           // Only the relay's tag is valid.
			{Sections: []*walbridgev1.SectionRange{{LocationIndex: math.MaxUint32, Length: 1}}},
		} {
			_, err = client.Fetch(connected, request)
			checkRejected(request, err)
		}
	}
	return errors.Join(accepted...)
}

// dial returns a client with its own connection, which is closed when ctx is canceled.
func dial(ctx context.Context, d *daemon.Daemon) (agenttest.Client, error) {
	conn, err := grpc.NewClient(d.Target(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return agenttest.Client{}, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return agenttest.NewClient(conn), nil
}

// newHTTP2Client returns a client that can violate gRPC's message framing. Its connections are closed when ctx is canceled.
func newHTTP2Client(ctx context.Context, d *daemon.Daemon) *http.Client {
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		conn, err := net.Dial("unix", d.Socket())
		if err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
		return conn, err
	}}
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: transport}
}

// postMessage starts an upload whose first gRPC message announces length bytes.
func postMessage(ctx context.Context, client *http.Client, length uint32, payload io.Reader) {
	const url = "http://walbridge" + walbridgev1.WalService_CopyLogSegmentData_FullMethodName
	prefix := bytes.NewReader(binary.BigEndian.AppendUint32([]byte{0}, length))
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, io.MultiReader(prefix, payload))
	request.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	if response, err := client.Do(request); err == nil {
		_, _ = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
	}
}

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
