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

// maxRequest is the longest request of a follower's that is taken: Kafka's own limit is socket.request.max.bytes, 100 MiB,
// but a Fetch for 100,000 partitions has 5 MB.
const maxRequest = 32 << 20

// serveLeader answers another broker's daemon.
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

// endWhenLost ends a connection soon after the other host has lost its power. TCP would wait a quarter of an hour, and every object for
// batches that this follower shares.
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

// turnedAwayError is why this daemon's broker answers no fetches that come through the daemons. Directly it may answer them:
// it may know the follower by its certificate, and sees this daemon's instead.
type turnedAwayError struct {
	err error
	at  time.Time
}

func (e *turnedAwayError) Error() string {
	return "the leader's broker turns away what comes through its daemon: " + e.err.Error()
}
func (e *turnedAwayError) Unwrap() error { return e.err }

// welcome answers a greeting. refused says why nothing can be fetched now, or is nil.
func welcome(h *relayv1.Handshake, refused error) *relayv1.Ack {
	w := &relayv1.Ack{Version: min(h.GetVersion(), protocolVersion)}
	if refused != nil {
		w.Error = refused.Error()
	}
	return w
}

// answerBeats is as patient as with a fetch: it is the follower's daemon that watches the path, and one that was held up for a
// second must not find it broken.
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

// leaderSide carries one replica fetcher's requests to the broker and decides how each response travels.
type leaderSide struct {
	*Relay
	follower int32
	to       *wire.Conn
	broker   net.Conn
	in       *bufio.Reader
	// last is the last response that was held. The follower's daemon may ask for it until it sends the next request.
	last []byte
	held int64 // of room
	// reads is how well the follower reads from the store. While that is bad it gets records, until readsAgain.
	reads      health.Health
	readsAgain time.Time
	// full counts the responses in a row that had no room for all records of a partition.
	full full
	// partitionBytes is how much the follower wants of a partition at most.
	partitionBytes int
	// answered is set once the broker has answered a request.
	answered bool
	// odd is set once a response could not be read, so that it is logged once.
	odd bool
}

// run carries requests until a connection ends, and returns why.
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

// forward gives a request to the broker and its response to the follower.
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

// hold makes last a buffer of n bytes. It reports false if there is no room for it.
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

// answer sends the last response, with pointers if its batches are in the store.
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

// sort returns the partitions whose batches may go to the store, and their bytes. The others count as direct. behind says that the
// follower has more to fetch of one of them.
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
			// The follower lacks what all in-sync replicas have, so it catches up. Nobody else needs these batches now.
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
