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

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/batchstore"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/pointer"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// maxRequest bounds a follower's request, in bytes. Kafka's socket.request.max.bytes defaults to 100 MiB, but a Fetch
// request for 100,000 partitions takes only 5 MB.
const maxRequest = 32 << 20

// serveLeader serves a connection from a follower's daemon.
func (r *Relay) serveLeader(ctx context.Context, c net.Conn) {
	defer r.conns.add(c, false)()
	endWhenLost(c)
	_ = c.SetDeadline(time.Now().Add(time.Second))
	c, err := r.accepted(ctx, c)
	if err != nil {
		r.opts.Logger.Debug("relay: refused", "err", err)
		return
	}
	w := wire.New(c)
	var hello relayv1.Handshake
	if err := w.Expect(wire.Hello, &hello); err != nil {
		r.opts.Logger.Debug("relay: a connection without a greeting", "from", c.RemoteAddr().String(), "err", err)
		return
	}
	if err := r.admit(ctx, &hello, c); err != nil {
		r.opts.Logger.Debug("relay: refused", "follower", hello.GetFollower(), "from", c.RemoteAddr().String(), "err", err)
		_ = w.Send(wire.Welcome, welcome(&hello, err))
		return
	}
	w.Count = r.totals.wire(hello.GetFollower())
	if hello.GetHeartbeats() {
		r.answerBeats(w, &hello)
		return
	}
	broker, err := r.dialBroker(ctx)
	if err != nil {
		r.turnedAway.Store(hello.GetFollower(), &turnedAwayError{err, time.Now()}) // Or it would try again all the time.
		_ = w.Send(wire.Welcome, welcome(&hello, err))
		return
	}
	defer broker.Close()
	defer r.conns.add(broker, true)()
	if err := w.Send(wire.Welcome, welcome(&hello, nil)); err != nil {
		return
	}
	_ = c.SetDeadline(time.Time{})
	l := &leaderSide{
		Relay: r, follower: hello.GetFollower(), to: w, broker: broker, in: bufio.NewReaderSize(broker, 64<<10), full: full{},
		partitionBytes: math.MaxInt,
	}
	defer r.totals.fetcher(l.follower)()
	defer l.free()
	err = l.run(ctx)
	if turned := (*turnedAwayError)(nil); errors.As(err, &turned) && ctx.Err() == nil {
		r.turnedAway.Store(l.follower, turned)
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		r.opts.Logger.Warn("relay: a follower's connection ended", "follower", l.follower, "err", err)
	}
}

// setUserTimeout makes TCP detect a dead peer host within requestTimeout instead of about 15 minutes. Until then, every
// write would linger for that host's fetchers.
func endWhenLost(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(requestTimeout.Milliseconds()))
		})
	}
}

// brokerRejectedError reports that the local broker does not serve relayed fetches. Direct fetches may still work: with
// mTLS, the broker sees this daemon's principal instead of the follower's.
type turnedAwayError struct {
	err error
	at  time.Time
}

func (e *turnedAwayError) Error() string {
	return "the leader's broker turns away what comes through its daemon: " + e.err.Error()
}
func (e *turnedAwayError) Unwrap() error { return e.err }

// newAck returns the response to a handshake or heartbeat. A non-nil rejection refuses the follower's fetches.
func welcome(h *relayv1.Handshake, refused error) *relayv1.Ack {
	w := &relayv1.Ack{Version: min(h.GetVersion(), protocolVersion)}
	if refused != nil {
		w.Error = refused.Error()
	}
	return w
}

// serveHeartbeats acknowledges heartbeats until the connection fails. Failure detection is the follower's job, so the
// long requestTimeout applies: a follower that stalls briefly must not lose its link.
func (r *Relay) answerBeats(w *wire.Conn, h *relayv1.Handshake) {
	var sent *walbridgev1.Routes
	for response := welcome(h, r.serves(h)); ; {
		_ = w.SetDeadline(time.Now().Add(requestTimeout))
		var heartbeat relayv1.Heartbeat
		if w.Send(wire.Welcome, response) != nil || w.Expect(wire.Beat, &heartbeat) != nil {
			return
		}
		response = welcome(h, r.serves(h))
		routes := r.router.heartbeat(time.Now(), h.GetFollower(), heartbeat.GetFallback())
		if !proto.Equal(routes, sent) {
			response.Routes = routes
		}
		sent = routes
	}
}

// dialBroker connects to the inter-broker listener of this daemon's own broker.
func (r *Relay) dialBroker(ctx context.Context) (net.Conn, error) {
	v := r.view.Load()
	if v == nil || v.me == nil {
		return nil, errNoAgent
	}
	ctx, cancel := context.WithTimeout(ctx, r.opts.Silence)
	defer cancel()
	address := net.JoinHostPort(v.me.GetHost(), strconv.Itoa(int(v.me.GetPort())))
	c, err := (&net.Dialer{LocalAddr: r.source}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", r.opts.BrokerID, err)
	}
	if !v.tls() {
		return c, nil
	}
	secured, err := r.secure(ctx, c, v.me.GetHost())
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
	to       *wire.Conn
	broker   net.Conn
	in       *bufio.Reader
	// response is the latest buffered response. The follower may request a resend until its next request.
	last []byte
	held int64 // of room
	// readBreaker tracks the follower's bucket reads. While it is open, records are sent inline until retryReadsAt.
	reads      health.Health
	readsAgain time.Time
	full       full
	// partitionMaxBytes is the follower's latest partition_max_bytes.
	partitionBytes int
	answered       bool
	odd            bool
}

// run forwards requests until either connection fails.
func (l *leaderSide) run(ctx context.Context) error {
	for {
		_ = l.to.SetDeadline(time.Now().Add(idleTimeout))
		kind, n, err := l.to.Next()
		switch {
		case err != nil:
			return err
		case kind.Is(wire.Resend):
			var m relayv1.Resend
			if err := l.to.Message(kind, n, &m); err != nil {
				return err
			}
			if err := l.resend(&m); err != nil {
				return err
			}
		case kind.Is(wire.Request) && n <= maxRequest:
			request, err := l.to.Plain(kind, n)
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
	if l.last == nil {
		return errors.New("asked again for a response that is gone")
	}
	l.totals.resent(l.follower, int64(len(l.last)))
	if s := l.store.Load(); s != nil {
		s.Unreadable(m.GetZone())
	}
	l.reads = l.reads.Failed(time.Now())
	if l.reads.Bad() {
		l.opts.Logger.Warn("relay: a follower cannot read from the store; it gets records for a while",
			"follower", l.follower, "zone", m.GetZone(), "err", m.GetReason(), "for", l.reads.Rest())
		l.readsAgain = time.Now().Add(l.reads.Rest())
	}
	return l.to.SendRaw(l.last)
}

// forward sends a request to the broker and its response to the follower.
func (l *leaderSide) forward(ctx context.Context, request []byte) error {
	r, err := kafkaproto.ParseRequest(request)
	if err == nil {
		err = allowed(r, l.follower)
	}
	if err != nil {
		return err
	}
	if r.PartitionBytes > 0 {
		l.partitionBytes = int(r.PartitionBytes)
	}
	_ = l.broker.SetDeadline(time.Now().Add(requestTimeout))
	if err := wire.WriteKafka(l.broker, request); err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	n, err := wire.ReadKafkaLength(l.in)
	if err != nil && !l.answered { // TLS 1.3 says only now that the certificate is not taken.
		return &turnedAwayError{err, time.Now()}
	}
	if err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	l.answered = true
	_ = l.to.SetDeadline(time.Now().Add(requestTimeout))
	if r.API != kafkaproto.Fetch || n > wire.MaxMessage || !l.hold(n) {
		if r.API == kafkaproto.Fetch {
			l.totals.direct(l.follower, reasonMemory, int64(n))
		}
		return l.to.CopyRaw(l.in, n)
	}
	if _, err := io.ReadFull(l.in, l.last); err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	return l.answer(ctx)
}

// reserve resizes the response buffer to n bytes. It reports false if the memory budget is exhausted.
func (l *leaderSide) hold(n int) bool {
	if cap(l.last) >= n && cap(l.last) <= max(1<<20, 8*n) {
		l.last = l.last[:n]
		return true
	}
	size := max(n+n/4, 16<<10)
	l.free()
	if !l.room.TryAcquire(int64(size)) {
		return false
	}
	l.last, l.held = make([]byte, n, size), int64(size)
	return true
}

func (l *leaderSide) free() {
	l.room.Release(l.held)
	l.last, l.held = nil, 0
}

// respond sends the buffered response, as pointers if its batches can be stored and inline otherwise.
func (l *leaderSide) answer(ctx context.Context) error {
	partitions, err := kafkaproto.ParseResponse(l.last)
	if errors.Is(err, kafkaproto.ErrUnauthorized) {
		return &turnedAwayError{err, time.Now()} // The follower would take it for the answer, and fall out of sync.
	}
	if err != nil {
		if !l.odd {
			l.odd = true
			l.opts.Logger.Warn("relay: responses that cannot be read travel as they are", "follower", l.follower, "err", err)
		}
		l.totals.direct(l.follower, reasonUnknown, int64(len(l.last)))
		return l.to.SendRaw(l.last)
	}
	if len(partitions) == 0 {
		return l.to.SendRaw(l.last)
	}
	l.pulse.records.Add(1)
	l.totals.topics.fetched(partitions)
	start := time.Now()
	wanted, bytes, behind := l.sort(partitions)
	if len(wanted) == 0 {
		return l.to.SendRaw(l.last)
	}
	if l.reads.Bad() {
		if start.Before(l.readsAgain) {
			l.totals.direct(l.follower, reasonUnread, bytes)
			return l.to.SendRaw(l.last)
		}
		l.reads = l.reads.Recovered(start)
	}
	store := l.store.Load()
	var pointers []pointer.Pointer
	if err = batchstore.ErrDown; store != nil {
		pointers, err = store.Put(ctx, batchstore.Response{
			Follower: l.follower, Bytes: l.last, Partitions: wanted, Behind: behind,
		}, l.totals.followers())
	}
	if err != nil {
		l.totals.direct(l.follower, reasonOf(err), bytes)
		if !errors.Is(err, batchstore.ErrSmall) {
			defer l.free() // An upload may still read this buffer, so it must not be reused.
		}
		return l.to.SendRaw(l.last)
	}
	b, err := proto.Marshal(pointer.Encode(l.last, pointers))
	if err != nil {
		return err
	}
	var stored int64
	for _, p := range pointers {
		stored += int64(p.Length)
	}
	l.reads = l.reads.Succeeded() // As far as is known: a failure counts more.
	l.totals.topics.stored(wanted)
	l.totals.stored(l.follower, stored, int64(len(l.last)-len(b)), time.Since(start))
	l.totals.direct(l.follower, reasonRest, bytes-stored)
	return l.to.SendBytes(wire.Pointers, b)
}

// selectPartitions returns the partitions that are eligible for object storage and their record bytes, and counts the
// others as inline. behind reports whether the fetch size limit was reached for an eligible partition.
func (l *leaderSide) sort(partitions []kafkaproto.Partition) (wanted []kafkaproto.Partition, bytes int64, behind bool) {
	routes, mostInRow := l.router.current(time.Now()).topics, 0
	for _, p := range partitions {
		n, inRow := int64(p.To-p.From), l.full.next(p, l.last, l.partitionBytes)
		mostInRow = max(mostInRow, inRow)
		first, ok := recordbatch.Parse(l.last[p.From:p.To])
		switch {
		case !routes[p.TopicID].Relayed:
			l.totals.direct(l.follower, reasonExcluded, n)
		case ok && first.LastOffset < p.HighWatermark:
			// The follower is below the high watermark. The ISR has these batches, so no other follower shares them.
			l.totals.direct(l.follower, reasonCatchUp, n)
		default:
			wanted = append(wanted, p)
			bytes += n
			behind = behind || inRow > 0
		}
	}
	if mostInRow > mostFull { // One batch that goes to the store would hold up all others, also those that do not.
		l.totals.direct(l.follower, reasonCatchUp, bytes)
		return nil, 0, true
	}
	return wanted, bytes, behind
}
