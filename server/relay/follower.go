package relay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/protobuf/proto"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/connlimit"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/peerauth"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// serveFollower serves a connection from one of the local broker's replica fetchers.
func (r *Relay) serveFollower(ctx context.Context, accepted *connlimit.Conn) {
	r.fetcherConns.Add(1)
	defer r.fetcherConns.Add(-1)
	broker := accepted.Conn
	leader, err := r.tickets.redeem(broker)
	if err != nil {
		r.limits.reject(broker.RemoteAddr(), "unannounced")
		return
	}
	accepted.Admit()
	// A link failure closes both connections, which interrupts the handshake or fetch in progress.
	attached, abort := context.WithCancel(ctx)
	defer abort()
	context.AfterFunc(attached, func() { _ = broker.Close() })
	address, release, err := r.links.attach(leader, abort)
	if err != nil {
		return
	}
	err = errPanicked // If run panics, fail the link so that the fetcher does not retry immediately.
	defer func() {
		var brokerErr *brokerError
		if errors.As(err, &brokerErr) || attached.Err() != nil || r.stopping.Load() {
			release(nil)
			return
		}
		release(fmt.Errorf("fetch from broker %d: %w", leader, err))
	}()
	peer, dialErr := r.dialPeer(attached, leader, address, false) // The fetcher's first request waits meanwhile.
	if dialErr != nil {
		err = dialErr // After a successful dial, err must remain errPanicked.
		return
	}
	defer peer.Close()
	peer.Count = r.traffic.wireCounter(leader)
	context.AfterFunc(attached, func() { _ = peer.Close() })
	f := &followerSide{
		Relay: r, leader: leader, broker: broker, in: bufio.NewReaderSize(broker, 16<<10), peer: peer,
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
	for {
		if err := f.forwardRequest(); err != nil {
			return err
		}
		if err := f.respond(ctx); err != nil {
			return err
		}
	}
}

// forwardRequest sends the broker's next request to the leader's daemon.
func (f *followerSide) forwardRequest() error {
	request, err := wire.ReadKafka(f.in, wire.MaxRequest, f.limits.memory)
	if err != nil {
		return &brokerError{err}
	}
	defer request.Free()
	r, err := kafkaproto.ParseRequest(request.Bytes)
	if err == nil {
		err = peerauth.Authorize(r, f.opts.BrokerID)
	}
	if err != nil {
		return err
	}
	_ = f.peer.SetDeadline(time.Now().Add(requestTimeout))
	return f.peer.SendBytes(wire.KindRequest, request.Bytes)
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
	resend, err := f.forwardPointers(ctx, kind, n)
	if resend == nil {
		return err
	}
	if err = f.peer.Send(wire.KindResend, resend); err != nil {
		return err
	}
	if kind, n, err = f.peer.Next(); err != nil {
		return err
	}
	return f.forwardInline(kind, n)
}

// forwardPointers delivers the response that a message of n bytes describes, or returns a resend request.
func (f *followerSide) forwardPointers(ctx context.Context, kind wire.Kind, n int) (*relayv1.Resend, error) {
	payload, err := f.peer.ReadPayload(kind, n, f.limits.forResponse(n))
	if errors.Is(err, buffer.ErrExhausted) {
		return &relayv1.Resend{BufferFull: true}, nil
	}
	if err != nil {
		return nil, err
	}
	defer payload.Free() // Its budget stands for the copy of the inline bytes in m.
	var m relayv1.Response
	if err = proto.Unmarshal(payload.Bytes, &m); err != nil {
		return nil, err
	}
	length := min(int(m.GetLength()), wire.MaxMessage) // rebuild rejects a longer response.
	var response []byte
	var zone string
	buf, err := f.limits.forResponse(length).Get(length)
	if err == nil {
		defer buf.Free()
		response, zone, err = f.rebuild(ctx, &m, buf.Bytes)
	}
	switch {
	case err == nil:
		if err = wire.WriteKafka(f.broker, response); err != nil {
			return nil, &brokerError{err}
		}
		return nil, nil
	case errors.Is(err, buffer.ErrExhausted):
		return &relayv1.Resend{BufferFull: true}, nil
	}
	buf.Abandon()
	if errors.Is(err, errPanicked) {
		f.opts.Logger.Error("relay: panic; closing the connection", "err", err)
		return nil, err
	}
	f.stats.addReadFailure(f.leader)
	if errors.Is(err, frame.ErrAuthentication) {
		f.stats.readAuthFailures.Add(1)
		f.opts.Logger.Warn("relay: stored records failed authentication; requesting them inline",
			"leader", f.leader, "zone", zone, "err", err)
	} else {
		f.opts.Logger.Warn("relay: bucket read failed; requesting the records inline",
			"leader", f.leader, "zone", zone, "err", err)
	}
	return &relayv1.Resend{Zone: wire.Truncate(zone), Reason: wire.Truncate(err.Error())}, nil
}

// forwardInline copies an inline response of n bytes to the broker.
func (f *followerSide) forwardInline(kind wire.Kind, n int) error {
	if kind != wire.KindInline {
		return fmt.Errorf("message of kind %d, want a response", kind)
	}
	const maxBuffered = 1 << 20
	if n <= maxBuffered { // One write wakes the broker once.
		if buf, exhausted := f.limits.memory.Get(n); exhausted == nil {
			defer buf.Free()
			if _, err := io.ReadFull(f.peer, buf.Bytes); err != nil {
				return err
			}
			if err := wire.WriteKafka(f.broker, buf.Bytes); err != nil {
				return &brokerError{err}
			}
			return nil
		}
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

// rebuild reconstructs the leader's response and authenticates the stored batches. On failure, zone names the suspect
// bucket, if any.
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
	if err := f.reader.fill(ctx, reads, response, f.limits.forResponse(len(response))); err != nil {
		if failed, ok := errors.AsType[*readError](err); ok {
			zone = failed.zone
		}
		return nil, zone, err
	}
	if suspect, err := wire.VerifyDigest(m, response, pointers); err != nil {
		return nil, suspect.Zone, f.reader.objectError(suspect, err)
	}
	f.stats.addReads(f.leader, reads, time.Since(start))
	return response, "", nil
}
