package relay

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/protobuf/proto"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/connlimit"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/breaker"
	"github.com/walbridge/walbridge/server/relay/buffer"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/peerauth"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// resendTimeout is how long a response stays buffered for a resend. It exceeds the timeout of any bucket read.
const resendTimeout = 10 * time.Second

// serveLeader serves a connection from a follower's daemon.
func (r *Relay) serveLeader(ctx context.Context, c *connlimit.Conn) {
	setUserTimeout(c.Conn)
	w, handshake, err := r.acceptPeer(ctx, c)
	if err != nil {
		r.opts.Logger.Debug("relay: rejected a peer connection", "from", c.RemoteAddr().String(), "err", err)
		return
	}
	release, err := r.limits.admit(c, handshake.GetFollower())
	if err != nil {
		_ = w.Send(wire.KindAck, newAck(handshake, err))
		return
	}
	defer release()
	if handshake.GetStatus() {
		r.serveStatus(w, handshake)
		return
	}
	w.Count = r.stats.wireCounter(handshake.GetFollower())
	if handshake.GetHeartbeats() {
		r.serveHeartbeats(w, handshake)
		return
	}
	r.brokerConns.Add(1)
	defer r.brokerConns.Add(-1)
	broker, err := r.dialBroker(ctx, c)
	if err != nil {
		r.rejections.Store(handshake.GetFollower(), &brokerRejectedError{err, time.Now()}) // Prevents a reconnect loop.
		_ = w.Send(wire.KindAck, newAck(handshake, health.BrokerRejected.Wrap(err)))
		return
	}
	defer broker.Close()
	defer context.AfterFunc(ctx, func() { _ = broker.Close() })()
	if err = w.Send(wire.KindAck, newAck(handshake, nil)); err != nil {
		return
	}
	_ = c.SetDeadline(time.Time{})
	l := &leaderSide{
		Relay: r, follower: handshake.GetFollower(), peer: w, broker: broker,
		in: bufio.NewReaderSize(broker, 64<<10),
	}
	defer r.addFetcher(l.follower)()
	defer l.free()
	err = l.run(ctx)
	if rejected := (*brokerRejectedError)(nil); errors.As(err, &rejected) && ctx.Err() == nil {
		r.rejections.Store(l.follower, rejected)
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) && ctx.Err() == nil {
		r.opts.Logger.Warn("relay: follower connection failed", "follower", l.follower, "err", err)
	}
}

// addFetcher registers a follower's fetcher. A follower without one replicates directly, so storing batches for it would
// add the bucket's cost to the cross-AZ cost.
func (r *Relay) addFetcher(follower int32) (remove func()) {
	removeFromStats := r.stats.addFetcher(follower)
	return func() {
		removeFromStats()
		if s := r.store.Load(); s != nil && !r.stats.hasFetchers(follower) {
			s.RemoveFollower(follower)
		}
	}
}

// brokerRejectedError reports that the local broker does not serve relayed fetches. Direct fetches may still work: with
// mTLS, the broker sees its own principal instead of the follower's.
type brokerRejectedError struct {
	err error
	at  time.Time
}

func (e *brokerRejectedError) Error() string {
	return "leader rejected the relayed connection: " + e.err.Error()
}
func (e *brokerRejectedError) Unwrap() error { return e.err }

// newAck returns the response to a handshake or heartbeat. A non-nil rejection rejects the follower's fetches.
func newAck(h *relayv1.Handshake, rejection error) *relayv1.Ack {
	ack := &relayv1.Ack{Version: min(h.GetVersion(), protocolVersion)}
	if rejection != nil {
		ack.Error, ack.Reason = rejection.Error(), string(health.Of(rejection, health.PeerRejected))
	}
	return ack
}

// serveHeartbeats acknowledges heartbeats until the connection fails. Failure detection is the follower's job, so the
// long requestTimeout applies: a follower that stalls briefly must not lose its link.
func (r *Relay) serveHeartbeats(w *wire.Conn, h *relayv1.Handshake) {
	if r.router.openLinks.Add(1) == 1 {
		r.links.notify() // Resume the upload before the first fetch arrives.
	}
	defer r.router.openLinks.Add(-1)
	var sent *walbridgev1.Routes
	check := func() error { return cmp.Or(r.checkBrokerLimits(w.LocalAddr()), r.checkFollower(h)) }
	for response := newAck(h, check()); ; {
		_ = w.SetDeadline(time.Now().Add(requestTimeout))
		var heartbeat relayv1.Heartbeat
		if w.Send(wire.KindAck, response) != nil || w.Expect(wire.KindHeartbeat, &heartbeat) != nil {
			return
		}
		response = newAck(h, check())
		routes := r.router.heartbeat(time.Now(), h.GetFollower(), &heartbeat)
		if !proto.Equal(routes, sent) {
			response.Routes = routes
		}
		sent = routes
	}
}

// dialBroker connects to the inter-broker listener of this daemon's own broker. It uses the bound address, because the
// advertised one may need DNS, or lead through NAT or a load balancer. For a wildcard, it uses the address at which the
// peer reached this host.
func (r *Relay) dialBroker(ctx context.Context, peer net.Conn) (net.Conn, error) {
	md := r.metadata.Load()
	if err := cmp.Or(md.checkReady(), r.checkBrokerLimits(peer.LocalAddr())); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	source, destination := r.brokerAddresses(md, peer.LocalAddr())
	c, err := r.opts.Network.Dial(ctx, source, destination.String())
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", r.opts.BrokerID, err)
	}
	secured, err := md.credentials.ConnectLocalBroker(ctx, c, md.self.GetHost())
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("broker %d: %w", r.opts.BrokerID, err)
	}
	return secured, nil
}

// leaderSide forwards one replica fetcher's requests to the broker, and sends each response inline or as pointers.
type leaderSide struct {
	*Relay
	follower int32
	peer     *wire.Conn
	broker   net.Conn
	in       *bufio.Reader
	// response is the latest buffered response. If it had pointers, it is retained for a resend request.
	response *buffer.Buffer
	// served describes the partitions of that response.
	served []batchstore.Served
	// readBreaker tracks the follower's bucket reads. While it is open, records are sent inline until retryReadsAt.
	readBreaker  breaker.State
	retryReadsAt time.Time
	// lastWhole is when the last response that reached the log end was sent.
	lastWhole time.Time
	// pointersSent is when the previous response was sent, if it had pointers.
	pointersSent     time.Time
	brokerResponded  bool
	loggedParseError bool
}

// run forwards requests until either connection fails.
func (l *leaderSide) run(ctx context.Context) error {
	for {
		timeout := idleTimeout
		if l.response != nil {
			timeout = resendTimeout
		}
		_ = l.peer.SetDeadline(time.Now().Add(timeout))
		kind, n, err := l.peer.Next()
		if n > buffer.Uncounted { // An unfinished request must not hold its budget for long.
			_ = l.peer.SetDeadline(time.Now().Add(resendTimeout))
		}
		switch {
		case isTimeout(err) && l.response != nil:
			l.free()
		case err != nil:
			return err
		case kind == wire.KindResend:
			if err := l.resend(n); err != nil {
				return err
			}
		case kind.Is(wire.KindRequest):
			l.free()
			if err := l.forward(ctx, kind, n); err != nil {
				return err
			}
			if l.pointersSent.IsZero() {
				l.free()
			}
		default:
			return fmt.Errorf("unexpected message of kind %d and %d bytes", kind, n)
		}
	}
}

// resend handles a resend request of n bytes.
func (l *leaderSide) resend(n int) error {
	var m relayv1.Resend
	if err := l.peer.ReadMessage(n, &m); err != nil {
		return err
	}
	if l.response == nil {
		return errors.New("resend requested, but no response is buffered")
	}
	defer l.free()
	_ = l.peer.SetDeadline(time.Now().Add(requestTimeout))
	if m.GetBufferFull() {
		l.stats.addResend(l.follower, batchstore.BufferFull, len(l.response.Bytes), l.served)
		return l.peer.SendInline(l.response.Bytes)
	}
	l.stats.addResend(l.follower, batchstore.ReadFailed, len(l.response.Bytes), l.served)
	if s := l.store.Load(); s != nil {
		s.ReportReadFailure(m.GetZone())
	}
	l.readBreaker = l.readBreaker.RecordFailure(time.Now())
	if l.readBreaker.IsOpen() {
		l.opts.Logger.Warn("relay: follower cannot read the bucket; sending records inline",
			"follower", l.follower, "zone", m.GetZone(), "err", m.GetReason(), "backoff", l.readBreaker.Backoff())
		l.retryReadsAt = time.Now().Add(l.readBreaker.Backoff())
	}
	return l.peer.SendInline(l.response.Bytes)
}

// forwardRequest reads a request of the given kind and length, and sends it to the broker.
func (l *leaderSide) forwardRequest(kind wire.Kind, length int) (api int16, err error) {
	request, err := l.peer.ReadPayload(kind, length, l.limits.requests)
	if err != nil {
		return 0, err
	}
	defer request.Free()
	r, err := kafkaproto.ParseRequest(request.Bytes)
	if err == nil {
		err = peerauth.Authorize(r, l.follower)
	}
	if err != nil {
		return 0, err
	}
	if store := l.store.Load(); store != nil && !l.pointersSent.IsZero() {
		store.ObserveRound(time.Since(l.pointersSent))
	}
	l.pointersSent, l.served = time.Time{}, nil
	r.RaiseLimits(request.Bytes, l.opts.Policy.FetchBytes())
	_ = l.broker.SetDeadline(time.Now().Add(requestTimeout))
	if err = wire.WriteKafka(l.broker, request.Bytes); err != nil {
		return 0, fmt.Errorf("broker: %w", err)
	}
	return r.API, nil
}

// forward sends a request to the broker and its response to the follower.
func (l *leaderSide) forward(ctx context.Context, kind wire.Kind, length int) error {
	api, err := l.forwardRequest(kind, length)
	if err != nil {
		return err
	}
	n, err := wire.ReadKafkaLength(l.in)
	if err != nil && !l.brokerResponded { // TLS 1.3 reports a rejected client certificate on the first read.
		return &brokerRejectedError{err, time.Now()}
	}
	if err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	l.brokerResponded = true
	_ = l.peer.SetDeadline(time.Now().Add(requestTimeout))
	if api != kafkaproto.Fetch {
		return l.peer.CopyInline(l.in, n)
	}
	if n <= wire.MaxMessage {
		l.response, _ = l.limits.forResponse(n).Get(n) // Without a buffer, the response is streamed.
	}
	if l.response == nil {
		l.stats.addInline(l.follower, batchstore.BufferFull, n)
		return l.peer.CopyInline(l.in, n)
	}
	if _, err := io.ReadFull(l.in, l.response.Bytes); err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	return l.respond(ctx)
}

func (l *leaderSide) free() {
	l.response.Free()
	l.response = nil
}

// respond sends the buffered response, with pointers instead of the stored batches.
func (l *leaderSide) respond(ctx context.Context) error {
	partitions, err := kafkaproto.ParseResponse(l.response.Bytes)
	if errors.Is(err, kafkaproto.ErrUnauthorized) {
		// Forwarding the error would push the follower out of the ISR.
		source, _, _ := net.SplitHostPort(l.broker.LocalAddr().String())
		return &brokerRejectedError{health.Unauthorized.Errorf("%w (its host is %s)", err, source), time.Now()}
	}
	if err != nil {
		if !l.loggedParseError {
			l.loggedParseError = true
			l.opts.Logger.Warn("relay: cannot parse Fetch response; forwarding it unmodified",
				"follower", l.follower, "err", err)
		}
		l.stats.addInline(l.follower, batchstore.ParseError, len(l.response.Bytes))
		return l.peer.SendInline(l.response.Bytes)
	}
	if len(partitions) == 0 {
		return l.peer.SendInline(l.response.Bytes)
	}
	l.activity.responses.Add(1)
	start := time.Now()
	result, err := l.locate(ctx, start, partitions)
	if err != nil {
		return err
	}
	if l.response.Bytes = result.Bytes; result.CatchesUp {
		l.lastWhole = time.Now()
	}
	l.stats.topics.add(result.Partitions)
	for reason, bytes := range result.Inline {
		l.stats.addInline(l.follower, reason, bytes)
	}
	if len(result.Pointers) == 0 {
		return l.peer.SendInline(l.response.Bytes)
	}
	m := wire.EncodeResponse(l.response.Bytes, result.Pointers)
	encoded, err := l.limits.forResponse(len(l.response.Bytes)).Get(proto.Size(m))
	if err != nil {
		for _, p := range result.Pointers {
			l.stats.addInline(l.follower, batchstore.BufferFull, p.Length)
		}
		return l.peer.SendInline(l.response.Bytes)
	}
	defer encoded.Free()
	b, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(encoded.Bytes[:0], m)
	if err != nil {
		return err
	}
	l.readBreaker = l.readBreaker.RecordSuccess() // Assumed; a later resend request outweighs it.
	l.pointersSent, l.served = time.Now(), result.Partitions
	l.stats.addStored(l.follower, result.Pointers, len(l.response.Bytes)-len(b), l.pointersSent.Sub(start))
	return l.peer.SendBytes(wire.KindPointers, b)
}

// locate finds the stored batches of the buffered response. If the follower cannot use a bucket, all are inline.
func (l *leaderSide) locate(
	ctx context.Context, now time.Time, partitions []kafkaproto.Partition,
) (batchstore.Result, error) {
	if l.readBreaker.IsOpen() && !now.Before(l.retryReadsAt) {
		l.readBreaker = l.readBreaker.Reset(now)
	}
	reason := batchstore.StoreUnavailable
	if store := l.store.Load(); l.readBreaker.IsOpen() {
		reason = batchstore.ReadFailed
	} else if store != nil {
		return store.Locate(ctx, batchstore.Response{
			Follower: l.follower, Bytes: l.response.Bytes, Partitions: partitions,
			// Kafka removes a follower from the ISR unless it reaches the log end offset as of its previous fetch.
			Whole: now.Sub(l.lastWhole) >= l.opts.Policy.WholeInterval(),
		})
	}
	result := batchstore.Result{Bytes: l.response.Bytes, CatchesUp: true, Inline: map[batchstore.Reason]int{}}
	for _, p := range partitions {
		result.Partitions = append(result.Partitions, batchstore.Served{TopicID: p.TopicID, Bytes: p.To - p.From})
		result.Inline[reason] += p.To - p.From
	}
	return result, nil
}
