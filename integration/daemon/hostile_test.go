//go:build integration

package daemon_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// An attack runs in its own goroutine until ctx is canceled, so it must use assert, not require.
type attack func(ctx context.Context, t *testing.T, d *daemon.Daemon)

const (
	attackConnections    = 10
	streamsPerConnection = 40
	attackInterval       = 5 * time.Millisecond
)

// With the default limits, a hostile local client can neither fail the uploads on an established connection nor
// exhaust the daemon's memory. The soak tier also bounds its effect on upload latency.
func TestHostileClients(t *testing.T) {
	// No attack uses the relay's buffers, but garbage may fill their share of the memory limit.
	d := startDaemon(t, "relay: {buffer_size: 16MiB}\n")
	uploadP99(t, d, 25) // warm-up
	sockets := len(process.Sockets(d.PID()))
	for _, tc := range []struct {
		name string
		run  attack
	}{
		{"oversized message", sendOversizedMessages},
		{"slowloris", trickleUploads},
		{"incomplete messages", sendIncompleteMessages},
		{"idle connections", holdIdleConnections},
		{"rapid reset", cancelUploads},
		{"unread responses", leaveFetchesUnread},
		{"random bytes", sendRandomBytes},
		{"invalid fields", sendInvalidFields},
	} {
		t.Run(tc.name, func(t *testing.T) {
			writeFile(t, fmt.Sprintf("/proc/%d/clear_refs", d.PID()), "5") // resets the peak RSS; see proc(5)
			p99UnderAttack := func(uploads int) time.Duration {
				ctx, cancel := context.WithCancel(t.Context())
				var attacker sync.WaitGroup
				// Leftover connections would count towards this user's limit, and block the next attack.
				defer fixture.Eventually(t, "the attack's connections are closed", func(context.Context) error {
					return fixture.ErrorUnless(len(process.Sockets(d.PID())) <= sockets, "more than %d sockets are open", sockets)
				})
				defer attacker.Wait()
				defer cancel()
				attacker.Go(func() { tc.run(ctx, t, d) })
				return uploadP99(t, d, uploads)
			}
			if fixture.Soak() {
				var baseline, attacked []time.Duration
				for range 5 {
					baseline, attacked = append(baseline, uploadP99(t, d, 300)), append(attacked, p99UnderAttack(300))
				}
				fixture.WallClockBound(t, "median p99 under attack", percentile(attacked, 50), 2*percentile(baseline, 50))
			} else {
				t.Logf("p99 under attack: %v", p99UnderAttack(150))
			}
			require.NoError(t, d.ExitErr())
			peak, err := process.PeakMemory(d.PID())
			require.NoError(t, err)
			t.Logf("peak RSS: %d MiB", peak>>20)
			require.LessOrEqual(t, peak, int64(512<<20), "peak RSS")
		})
	}
}

// uploadP99 sends n uploads at 6.5 MB/s, all of which must succeed, and returns their p99 latency.
func uploadP99(t *testing.T, d *daemon.Daemon, n int) time.Duration {
	t.Helper()
	request, latencies, errs := newUpload(64<<10), make([]time.Duration, n), make([]error, n)
	var group sync.WaitGroup
	tick := time.Tick(10 * time.Millisecond)
	for i := range n {
		<-tick
		group.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			start := time.Now()
			_, errs[i] = request.Do(ctx, d.Client())
			latencies[i] = time.Since(start)
		})
	}
	group.Wait()
	require.NoError(t, cmp.Or(errs...), "a legitimate upload failed")
	return percentile(latencies, 99)
}

func percentile(samples []time.Duration, p int) time.Duration {
	return slices.Sorted(slices.Values(samples))[len(samples)*p/100]
}

func sendOversizedMessages(ctx context.Context, _ *testing.T, d *daemon.Daemon) {
	client := newHTTP2Client(ctx, d)
	for sleep(ctx, attackInterval) {
		postMessage(ctx, client, math.MaxUint32, zeroReader{})
	}
}

// sendIncompleteMessages sends all but the last byte of maximum-size messages.
func sendIncompleteMessages(ctx context.Context, _ *testing.T, d *daemon.Daemon) {
	const length = 4<<20 - 1
	stalled, writer := io.Pipe()
	context.AfterFunc(ctx, func() { writer.CloseWithError(ctx.Err()) })
	var group sync.WaitGroup
	for range attackConnections {
		client := newHTTP2Client(ctx, d)
		for range streamsPerConnection {
			group.Go(func() {
				for ; ctx.Err() == nil; sleep(ctx, time.Second) {
					postMessage(ctx, client, length, io.MultiReader(io.LimitReader(zeroReader{}, length-1), stalled))
				}
			})
		}
	}
	group.Wait()
}

// trickleUploads announces maximum-size uploads and sends one byte per second.
func trickleUploads(ctx context.Context, t *testing.T, d *daemon.Daemon) {
	request := newUpload(1)
	request.Header().Entries[0].Length = 32 << 20
	var group sync.WaitGroup
	for range attackConnections {
		client := dial(ctx, t, d)
		for i := range time.Duration(streamsPerConnection) {
			group.Go(func() {
				// Stagger the streams, so that the attacker's own CPU usage does not distort the latency.
				for delay := i * time.Second / streamsPerConnection; sleep(ctx, delay); delay = time.Second {
					stream, err := client.CopyLogSegmentData(ctx)
					for next := request[0]; err == nil && stream.Send(next) == nil; next = request[1] {
						err = await.Sleep(ctx, time.Second)
					}
				}
			})
		}
	}
	group.Wait()
}

// holdIdleConnections opens 10,000 connections and then keeps replacing the oldest.
func holdIdleConnections(ctx context.Context, _ *testing.T, d *daemon.Daemon) {
	var open []net.Conn
	for sleep(ctx, attackInterval) {
		for range 50 {
			conn, err := net.Dial("unix", d.Socket())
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
}

func cancelUploads(ctx context.Context, t *testing.T, d *daemon.Daemon) {
	client, header := dial(ctx, t, d), newUpload(1 << 20)[0]
	for sleep(ctx, attackInterval) {
		for range 20 {
			call, cancel := context.WithCancel(ctx)
			if stream, err := client.CopyLogSegmentData(call); err == nil {
				_ = stream.Send(header)
			}
			cancel()
		}
	}
}

func leaveFetchesUnread(ctx context.Context, t *testing.T, d *daemon.Daemon) {
	connected, disconnect := context.WithCancel(t.Context()) // Canceling ctx must not fail the upload.
	defer disconnect()
	stored, err := newUpload(3<<20).Do(t.Context(), dial(connected, t, d))
	if !assert.NoError(t, err) {
		return
	}
	request := &walbridgev1.FetchLogSegmentRequest{
		Extent: stored.GetExtent(),
		Range:  &walbridgev1.EntryRange{Entry: stored.GetEntries()[0], EndPosition: math.MaxInt64},
	}
	for range attackConnections {
		client := dial(ctx, t, d)
		for range streamsPerConnection {
			_, _ = client.FetchLogSegment(ctx, request) // The daemon may reject the connection.
		}
	}
	<-ctx.Done()
}

func sendRandomBytes(ctx context.Context, t *testing.T, d *daemon.Daemon) {
	const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	random := newRandom(t)
	for sleep(ctx, attackInterval) {
		data := make([]byte, 1+random.Uint64()%(64<<10))
		_, _ = random.Read(data)
		if random.Uint64()%2 == 0 {
			data = append([]byte(http2Preface), data...)
		}
		if conn, err := net.Dial("unix", d.Socket()); err == nil {
			_ = conn.SetDeadline(time.Now().Add(100 * time.Millisecond))
			_, _ = conn.Write(data)
			_ = conn.Close()
		}
	}
}

// sendInvalidFields sends negative, overflowing and out-of-range values, all of which the daemon must reject.
func sendInvalidFields(ctx context.Context, t *testing.T, d *daemon.Daemon) {
	connected, disconnect := context.WithCancel(t.Context()) // Canceling ctx must not fail a request.
	defer disconnect()
	client := dial(connected, t, d)
	assertRejected := func(request any, err error) {
		rejected := []codes.Code{codes.InvalidArgument, codes.FailedPrecondition, codes.ResourceExhausted}
		assert.Contains(t, rejected, status.Code(err), "%v: %v", request, err)
		sleep(ctx, attackInterval)
	}
	invalidRange := &walbridgev1.EntryRange{
		Entry:         &walbridgev1.EntryLocation{Position: math.MaxUint32, Length: math.MaxUint32},
		StartPosition: math.MinInt64, EndPosition: math.MaxInt64,
	}
	for ctx.Err() == nil && !t.Failed() {
		for _, corrupt := range []func(*walbridgev1.CopyHeader){
			func(h *walbridgev1.CopyHeader) { h.BrokerId = math.MinInt32 },
			func(h *walbridgev1.CopyHeader) { h.Entries[0].Length = math.MaxUint32 },
			func(h *walbridgev1.CopyHeader) { h.Entries[0].BaseOffset, h.Entries[0].LastOffset = -5, -1 },
			func(h *walbridgev1.CopyHeader) { h.Entries[0].LastOffset = math.MinInt64 },
			func(h *walbridgev1.CopyHeader) { h.Entries[0].Partition = -1 },
			func(h *walbridgev1.CopyHeader) { h.Entries[0].Topic = "../../etc/passwd" },
		} {
			request := daemon.NewUpload(clusterID, brokerID, daemon.NewBatch(make([]byte, 100))).Restorable()
			corrupt(request.Header())
			_, err := request.Do(t.Context(), client)
			assertRejected(request.Header(), err)
		}
		for _, request := range []*walbridgev1.FetchLogSegmentRequest{
			{Extent: make([]byte, 64), Range: invalidRange},
			{Range: invalidRange},
			{Extent: []byte{0: 1, 63: 0}}, // Only the extent's version is valid.
		} {
			_, err := daemon.Fetch(t.Context(), client, request.GetExtent(), request.GetRange())
			assertRejected(request, err)
		}
	}
}

// dial returns a client with its own connection, which is closed when ctx is canceled.
func dial(ctx context.Context, t *testing.T, d *daemon.Daemon) walbridgev1.WalServiceClient {
	conn, err := grpc.NewClient(d.Target(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	assert.NoError(t, err)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return walbridgev1.NewWalServiceClient(conn)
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
