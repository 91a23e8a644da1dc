package relay

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/breaker"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/peerauth"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// maxRequest bounds a follower's request, in bytes. Kafka's socket.request.max.bytes defaults to 100 MiB, but a Fetch
// request for 100,000 partitions takes only 5 MB.
const maxRequest = 32 << 20

// serveLeader serves a connection from a follower's daemon.
func (r *Relay) serveLeader(ctx context.Context, c net.Conn) {
	defer r.conns.add(c, false)()
	setUserTimeout(c)
	_ = c.SetDeadline(time.Now().Add(time.Second))
	c, err := peerauth.Server(ctx, r.opts.TLS, c)
	if err != nil {
		r.opts.Logger.Debug("relay: rejected a peer connection", "err", err)
		return
	}
	w := wire.New(c)
	var handshake relayv1.Handshake
	if err = w.Expect(wire.KindHandshake, &handshake); err != nil {
		r.opts.Logger.Debug("relay: handshake failed", "from", c.RemoteAddr().String(), "err", err)
		return
	}
	if err = r.authenticate(ctx, &handshake, c); err != nil {
		r.opts.Logger.Debug("relay: rejected a peer connection",
			"follower", handshake.GetFollower(), "from", c.RemoteAddr().String(), "err", err)
		_ = w.Send(wire.KindAck, newAck(&handshake, err))
		return
	}
	w.Count = r.stats.wireCounter(handshake.GetFollower())
	if handshake.GetHeartbeats() {
		r.serveHeartbeats(w, &handshake)
		return
	}
	broker, err := r.dialBroker(ctx)
	if err != nil {
		r.rejections.Store(handshake.GetFollower(), &brokerRejectedError{err, time.Now()}) // Prevents a reconnect loop.
		_ = w.Send(wire.KindAck, newAck(&handshake, err))
		return
	}
	defer broker.Close()
	defer r.conns.add(broker, true)()
	if err = w.Send(wire.KindAck, newAck(&handshake, nil)); err != nil {
		return
	}
	_ = c.SetDeadline(time.Time{})
	l := &leaderSide{
		Relay: r, follower: handshake.GetFollower(), peer: w, broker: broker,
		in: bufio.NewReaderSize(broker, 64<<10), streaks: fullStreaks{},
		partitionMaxBytes: math.MaxInt,
	}
	defer r.stats.addFetcher(l.follower)()
	defer l.free()
	err = l.run(ctx)
	if rejected := (*brokerRejectedError)(nil); errors.As(err, &rejected) && ctx.Err() == nil {
		r.rejections.Store(l.follower, rejected)
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		r.opts.Logger.Warn("relay: follower connection failed", "follower", l.follower, "err", err)
	}
}

// brokerRejectedError reports that the local broker does not serve relayed fetches. Direct fetches may still work: with
// mTLS, the broker sees this daemon's principal instead of the follower's.
type brokerRejectedError struct {
	err error
	at  time.Time
}

func (e *brokerRejectedError) Error() string {
	return "leader rejected the relayed connection: " + e.err.Error()
}
func (e *brokerRejectedError) Unwrap() error { return e.err }

// newAck returns the response to a handshake or heartbeat. A non-nil rejection refuses the follower's fetches.
func newAck(h *relayv1.Handshake, rejection error) *relayv1.Ack {
	ack := &relayv1.Ack{Version: min(h.GetVersion(), protocolVersion)}
	if rejection != nil {
		ack.Error = rejection.Error()
	}
	return ack
}

// serveHeartbeats acknowledges heartbeats until the connection fails. Failure detection is the follower's job, so the
// long requestTimeout applies: a follower that stalls briefly must not lose its link.
func (r *Relay) serveHeartbeats(w *wire.Conn, h *relayv1.Handshake) {
	var sent *walbridgev1.Routes
	for response := newAck(h, r.checkFollower(h)); ; {
		_ = w.SetDeadline(time.Now().Add(requestTimeout))
		var heartbeat relayv1.Heartbeat
		if w.Send(wire.KindAck, response) != nil || w.Expect(wire.KindHeartbeat, &heartbeat) != nil {
			return
		}
		response = newAck(h, r.checkFollower(h))
		routes := r.router.heartbeat(time.Now(), h.GetFollower(), heartbeat.GetFallback())
		if !proto.Equal(routes, sent) {
			response.Routes = routes
		}
		sent = routes
	}
}

// dialBroker connects to the inter-broker listener of this daemon's own broker.
func (r *Relay) dialBroker(ctx context.Context) (net.Conn, error) {
	md := r.metadata.Load()
	if md == nil || md.self == nil {
		return nil, errNoAgent
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	address := net.JoinHostPort(md.self.GetHost(), strconv.Itoa(int(md.self.GetPort())))
	c, err := r.opts.Network.Dial(ctx, r.source, address)
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", r.opts.BrokerID, err)
	}
	if !md.usesTLS() {
		return c, nil
	}
	tlsConn, err := peerauth.Client(ctx, r.opts.TLS, c, md.self.GetHost())
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("broker %d: %w", r.opts.BrokerID, err)
	}
	return tlsConn, nil
}

// leaderSide forwards one replica fetcher's requests to the broker, and sends each response inline or as pointers.
type leaderSide struct {
	*Relay
	follower int32
	peer     *wire.Conn
	broker   net.Conn
	in       *bufio.Reader
	// response is the latest buffered response. The follower may request a resend until its next request.
	response []byte
	reserved int64 // bytes acquired from Relay.memory
	// readBreaker tracks the follower's bucket reads. While it is open, records are sent inline until retryReadsAt.
	readBreaker  breaker.State
	retryReadsAt time.Time
	streaks      fullStreaks
	// partitionMaxBytes is the follower's latest partition_max_bytes.
	partitionMaxBytes int
	brokerResponded   bool
	loggedParseError  bool
}

// run forwards requests until either connection fails.
func (l *leaderSide) run(ctx context.Context) error {
	for {
		_ = l.peer.SetDeadline(time.Now().Add(idleTimeout))
		kind, n, err := l.peer.Next()
		switch {
		case err != nil:
			return err
		case kind.Is(wire.KindResend):
			var m relayv1.Resend
			if err := l.peer.ReadMessage(kind, n, &m); err != nil {
				return err
			}
			if err := l.resend(&m); err != nil {
				return err
			}
		case kind.Is(wire.KindRequest) && n <= maxRequest:
			request, err := l.peer.ReadDecompressed(kind, n)
			if err != nil {
				return err
			}
			if err := l.forward(ctx, request); err != nil {
				return err
			}
		default:
			return fmt.Errorf("unexpected message of kind %d and %d bytes", kind, n)
		}
	}
}

func (l *leaderSide) resend(m *relayv1.Resend) error {
	if l.response == nil {
		return errors.New("resend requested, but no response is buffered")
	}
	l.stats.addResend(l.follower, int64(len(l.response)))
	if s := l.store.Load(); s != nil {
		s.ReportReadFailure(m.GetZone())
	}
	l.readBreaker = l.readBreaker.RecordFailure(time.Now())
	if l.readBreaker.IsOpen() {
		l.opts.Logger.Warn("relay: follower cannot read the bucket; sending records inline",
			"follower", l.follower, "zone", m.GetZone(), "err", m.GetReason(), "backoff", l.readBreaker.Backoff())
		l.retryReadsAt = time.Now().Add(l.readBreaker.Backoff())
	}
	return l.peer.SendInline(l.response)
}

// forward sends a request to the broker and its response to the follower.
func (l *leaderSide) forward(ctx context.Context, request []byte) error {
	r, err := kafkaproto.ParseRequest(request)
	if err == nil {
		err = peerauth.Authorize(r, l.follower)
	}
	if err != nil {
		return err
	}
	if r.PartitionMaxBytes > 0 {
		l.partitionMaxBytes = int(r.PartitionMaxBytes)
	}
	_ = l.broker.SetDeadline(time.Now().Add(requestTimeout))
	if err = wire.WriteKafka(l.broker, request); err != nil {
		return fmt.Errorf("broker: %w", err)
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
	if r.API != kafkaproto.Fetch || n > wire.MaxMessage || !l.reserve(n) {
		if r.API == kafkaproto.Fetch {
			l.stats.addInline(l.follower, reasonBufferFull, int64(n))
		}
		return l.peer.CopyInline(l.in, n)
	}
	if _, err := io.ReadFull(l.in, l.response); err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	return l.respond(ctx)
}

// reserve resizes the response buffer to n bytes. It reports false if the memory budget is exhausted.
func (l *leaderSide) reserve(n int) bool {
	if cap(l.response) >= n && cap(l.response) <= max(1<<20, 8*n) {
		l.response = l.response[:n]
		return true
	}
	size := max(n+n/4, 16<<10)
	l.free()
	if !l.memory.TryAcquire(int64(size)) {
		return false
	}
	l.response, l.reserved = make([]byte, n, size), int64(size)
	return true
}

func (l *leaderSide) free() {
	l.memory.Release(l.reserved)
	l.response, l.reserved = nil, 0
}

// respond sends the buffered response, as pointers if its batches can be stored and inline otherwise.
func (l *leaderSide) respond(ctx context.Context) error {
	partitions, err := kafkaproto.ParseResponse(l.response)
	if errors.Is(err, kafkaproto.ErrUnauthorized) {
		return &brokerRejectedError{err, time.Now()} // Forwarding the error would push the follower out of the ISR.
	}
	if err != nil {
		if !l.loggedParseError {
			l.loggedParseError = true
			l.opts.Logger.Warn("relay: cannot parse Fetch response; forwarding it unmodified",
				"follower", l.follower, "err", err)
		}
		l.stats.addInline(l.follower, reasonParseError, int64(len(l.response)))
		return l.peer.SendInline(l.response)
	}
	if len(partitions) == 0 {
		return l.peer.SendInline(l.response)
	}
	l.activity.responses.Add(1)
	l.stats.topics.addFetched(partitions)
	start := time.Now()
	eligible, bytes, behind := l.selectPartitions(partitions)
	if len(eligible) == 0 {
		return l.peer.SendInline(l.response)
	}
	if l.readBreaker.IsOpen() {
		if start.Before(l.retryReadsAt) {
			l.stats.addInline(l.follower, reasonReadFailed, bytes)
			return l.peer.SendInline(l.response)
		}
		l.readBreaker = l.readBreaker.Reset(start)
	}
	store := l.store.Load()
	var pointers []wire.Pointer
	if err = batchstore.ErrUnavailable; store != nil {
		pointers, err = store.Put(ctx, batchstore.Response{
			Follower: l.follower, Bytes: l.response, Partitions: eligible, Behind: behind,
		}, l.stats.followers())
	}
	if err != nil {
		l.stats.addInline(l.follower, inlineReason(err), bytes)
		if !errors.Is(err, batchstore.ErrBelowMinSize) {
			defer l.free() // A write may still read this buffer, so it must not be reused.
		}
		return l.peer.SendInline(l.response)
	}
	b, err := proto.Marshal(wire.EncodeResponse(l.response, pointers))
	if err != nil {
		return err
	}
	var stored int64
	for _, p := range pointers {
		stored += int64(p.Length)
	}
	l.readBreaker = l.readBreaker.RecordSuccess() // Assumed; a later resend request outweighs it.
	l.stats.topics.addStored(eligible)
	l.stats.addStored(l.follower, stored, int64(len(l.response)-len(b)), time.Since(start))
	l.stats.addInline(l.follower, reasonPartialBatch, bytes-stored)
	return l.peer.SendBytes(wire.KindPointers, b)
}

// selectPartitions returns the partitions that are eligible for object storage and their record bytes, and counts the
// others as inline. behind reports whether the fetch size limit was reached for an eligible partition.
func (l *leaderSide) selectPartitions(
	partitions []kafkaproto.Partition,
) (eligible []kafkaproto.Partition, bytes int64, behind bool) {
	routes, longestStreak := l.router.current(time.Now()).topics, 0
	for _, p := range partitions {
		n, streak := int64(p.To-p.From), l.streaks.observe(p, l.response, l.partitionMaxBytes)
		longestStreak = max(longestStreak, streak)
		first, ok := recordbatch.Parse(l.response[p.From:p.To])
		switch {
		case !routes[p.TopicID].Relayed:
			l.stats.addInline(l.follower, reasonExcluded, n)
		case ok && first.LastOffset < p.HighWatermark:
			// The follower is below the high watermark. The ISR has these batches, so no other follower shares them.
			l.stats.addInline(l.follower, reasonCatchUp, n)
		default:
			eligible = append(eligible, p)
			bytes += n
			behind = behind || streak > 0
		}
	}
	if longestStreak > maxFullStreak { // Storing even one batch would delay the whole response.
		l.stats.addInline(l.follower, reasonCatchUp, bytes)
		return nil, 0, true
	}
	return eligible, bytes, behind
}
