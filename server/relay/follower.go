package relay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/peerauth"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// ticketTTL is how long the daemon waits for a connection that the agent announced.
const ticketTTL = time.Second

// ticket is a connection to a leader's daemon, reserved for an announced replica fetcher.
type ticket struct {
	leader int32
	proof  []byte // the agent's nonce, sent first
	conn   *wire.Conn
	expiry *time.Timer
}

// tickets is keyed by the fetcher's source port. Connections from other ports are rejected, so that no other local
// process can fetch through the daemon.
type tickets struct {
	mu     sync.Mutex
	byPort map[int]*ticket
}

func (t *tickets) add(port int, added *ticket) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byPort == nil {
		t.byPort = map[int]*ticket{}
	}
	if old := t.byPort[port]; old != nil {
		_ = old.conn.Close()
	}
	added.expiry = time.AfterFunc(ticketTTL, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.byPort[port] == added {
			delete(t.byPort, port)
			_ = added.conn.Close()
		}
	})
	t.byPort[port] = added
}

func (t *tickets) take(port int) *ticket {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := t.byPort[port]
	delete(t.byPort, port)
	if found != nil {
		found.expiry.Stop()
	}
	return found
}

// serveFollower serves a connection from one of the local broker's replica fetchers.
func (r *Relay) serveFollower(ctx context.Context, broker net.Conn) {
	defer r.conns.add(broker, true)()
	t := r.tickets.take(broker.RemoteAddr().(*net.TCPAddr).Port)
	if t == nil {
		r.opts.Logger.Warn("relay: rejected an unannounced local connection", "from", broker.RemoteAddr().String())
		return
	}
	defer t.conn.Close()
	defer r.conns.add(t.conn, false)()
	if _, err := broker.Write(t.proof); err != nil {
		return
	}
	// A link failure closes both connections, which interrupts the fetch in progress.
	release, err := r.links.attach(t.leader, broker, t.conn)
	if err != nil {
		return
	}
	err = errPanicked // If run panics, fail the link so that the fetcher does not retry immediately.
	defer func() {
		var brokerErr *brokerError
		if errors.As(err, &brokerErr) || ctx.Err() != nil || r.stopping.Load() {
			release(nil)
			return
		}
		release(fmt.Errorf("fetch from broker %d: %w", t.leader, err))
	}()
	f := &followerSide{
		Relay: r, leader: t.leader, broker: broker, in: bufio.NewReaderSize(broker, 16<<10), peer: t.conn,
	}
	err = f.run(ctx)
}

var errPanicked = errors.New("panic; see the daemon's log")

// followerSide forwards one replica fetcher's requests to the leader's daemon.
type followerSide struct {
	*Relay
	leader int32
	broker net.Conn
	in     *bufio.Reader
	peer   *wire.Conn
}

// brokerError is a failure of the connection to the local broker. It does not count against the link.
type brokerError struct{ err error }

func (e *brokerError) Error() string { return "broker: " + e.err.Error() }

// run forwards requests until either connection fails.
func (f *followerSide) run(ctx context.Context) error {
	var request []byte
	var err error
	for {
		if request, err = wire.ReadKafka(f.in, request, maxRequest); err != nil {
			return &brokerError{err}
		}
		r, err := kafkaproto.ParseRequest(request)
		if err == nil {
			err = peerauth.Authorize(r, f.opts.BrokerID)
		}
		if err != nil {
			return err
		}
		_ = f.peer.SetDeadline(time.Now().Add(requestTimeout))
		if err := f.peer.SendBytes(wire.KindRequest, request); err != nil {
			return err
		}
		if err := f.respond(ctx); err != nil {
			return err
		}
	}
}

// maxEmptyResponse is an upper bound on the bytes of a Fetch response without partitions.
const maxEmptyResponse = 64

// respond delivers the leader's next response to the broker. If it cannot be rebuilt, respond requests it inline.
func (f *followerSide) respond(ctx context.Context) error {
	kind, n, err := f.peer.Next()
	if err != nil {
		return err
	}
	if n > maxEmptyResponse {
		f.activity.responses.Add(1)
	}
	if !kind.Is(wire.KindPointers) {
		return f.forwardInline(kind, n)
	}
	var m relayv1.Response
	if err = f.peer.ReadMessage(kind, n, &m); err != nil {
		return err
	}
	buf := buffers.Get().(*[]byte)
	response, zone, err := f.rebuild(ctx, &m, *buf)
	if err == nil {
		*buf = response
		defer buffers.Put(buf)
		if err = wire.WriteKafka(f.broker, response); err != nil {
			return &brokerError{err}
		}
		return nil
	}
	if errors.Is(err, errPanicked) {
		f.opts.Logger.Error("relay: panic; closing the connection", "err", err)
		return err
	}
	f.stats.addReadFailure(f.leader)
	f.opts.Logger.Warn("relay: bucket read failed; requesting the records inline",
		"leader", f.leader, "zone", zone, "err", err)
	if err = f.peer.Send(wire.KindResend, &relayv1.Resend{Zone: zone, Reason: err.Error()}); err != nil {
		return err
	}
	if kind, n, err = f.peer.Next(); err != nil {
		return err
	}
	return f.forwardInline(kind, n)
}

// forwardInline copies an inline response of n bytes to the broker.
func (f *followerSide) forwardInline(kind wire.Kind, n int) error {
	if kind != wire.KindInline {
		return fmt.Errorf("message of kind %d, want a response", kind)
	}
	const maxBuffered = 1 << 20
	if n <= maxBuffered { // One write wakes the broker once.
		b, err := f.peer.ReadPayload(n)
		if err != nil {
			return err
		}
		if err := wire.WriteKafka(f.broker, b); err != nil {
			return &brokerError{err}
		}
		return nil
	}
	if _, err := f.broker.Write(wire.KafkaLength(n)); err != nil {
		return &brokerError{err}
	}
	return f.peer.CopyTo(brokerWriter{f.broker}, n)
}

// brokerWriter wraps write errors in brokerError, to distinguish them from read errors during a copy.
type brokerWriter struct{ net.Conn }

func (b brokerWriter) Write(p []byte) (int, error) {
	n, err := b.Conn.Write(p)
	if err != nil {
		err = &brokerError{err}
	}
	return n, err
}

// rebuild reconstructs the leader's response and verifies its checksum. On failure, zone names the suspect bucket, if
// any.
func (f *followerSide) rebuild(
	ctx context.Context, m *relayv1.Response, buf []byte,
) (response []byte, zone string, err error) {
	start := time.Now()
	response, pointers, err := wire.DecodeResponse(m, f.leader, buf, wire.MaxMessage)
	if err != nil {
		return nil, "", err
	}
	reads := f.opts.Policy.Coalescing().Reads(pointers)
	total := 0
	for _, r := range reads {
		total += r.Length
	}
	if total > 4*wire.MaxMessage {
		return nil, "", fmt.Errorf("%d bytes to read for a response of %d", total, len(response))
	}
	if failed := (*readError)(nil); errors.As(f.reader.fill(ctx, reads, response), &failed) {
		return nil, failed.zone, failed
	}
	if got := backends.Checksum(response); got != m.GetCrc32C() {
		if len(reads) > 0 {
			zone = reads[0].Object.Zone
		}
		return nil, zone, fmt.Errorf("response of %d bytes: CRC-32C %08x, want %08x: %w",
			len(response), got, m.GetCrc32C(), backends.ErrChecksum)
	}
	f.stats.addReads(f.leader, reads, time.Since(start))
	return response, "", nil
}
