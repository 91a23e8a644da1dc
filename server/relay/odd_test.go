package relay_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// Only what a replica fetcher of the follower asks gets to the leader's broker. Its own daemon sees to that, and so does
// the leader's, in case the other is not what it seems.
func TestOnlyReplicaFetchersAreServed(t *testing.T) {
	fetch := func(replica int32) kmsg.Request {
		r := kmsg.NewPtrFetchRequest()
		r.Version, r.ReplicaState.ID = 17, replica
		return r
	}
	for name, request := range map[string]kmsg.Request{
		"produce": kmsg.NewPtrProduceRequest(), "metadata": kmsg.NewPtrMetadataRequest(),
		"a consumer's fetch": fetch(-1), "another broker's fetch": fetch(3),
	} {
		t.Run(name, func(t *testing.T) {
			leader, _, f := one(t, mem.New(mem.Options{}))
			var asked atomic.Int32
			count := func(int32) []byte {
				asked.Add(1)
				return relaytest.Response(0)
			}
			leader.Respond.Store(&count)
			message := kmsg.NewRequestFormatter().AppendRequest(nil, request, 7)
			if _, err := f.Write(message); err != nil {
				t.Fatal(err)
			}
			_ = f.SetReadDeadline(time.Now().Add(10 * time.Second))
			if n, err := f.Read(make([]byte, 1)); n > 0 || err == nil {
				t.Error("the follower's daemon answers")
			}

			w := dialLeader(t, leader)
			if err := w.SendBytes(wire.KindRequest, message[4:]); err != nil {
				t.Fatal(err)
			}
			if kind, n, err := w.Next(); err == nil {
				t.Errorf("the leader's daemon answers with %d bytes of kind %d", n, kind)
			}
			if asked.Load() != 0 {
				t.Error("the leader's broker was asked")
			}
		})
	}
}

// dialLeader connects to the leader's daemon as that of broker 2.
func dialLeader(t *testing.T, leader *relaytest.Host) *wire.Conn {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	c, err := d.Dial("tcp", leader.Relay.Status().Listen)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	w := wire.New(c)
	var welcome relayv1.Ack
	if err := w.Send(wire.KindHandshake, &relayv1.Handshake{
		Version: 1, ClusterId: relaytest.ClusterID, Follower: 2, Leader: 1, Zones: []string{"a"},
		SecurityProtocol: "PLAINTEXT",
	}); err != nil {
		t.Fatal(err)
	}
	if err := w.Expect(wire.KindAck, &welcome); err != nil || welcome.GetError() != "" {
		t.Fatalf("%v, %v", &welcome, err)
	}
	return w
}

// A response that is not as the relay knows them gets to the follower as it is, and the next one goes through the store.
func TestOddResponses(t *testing.T) {
	leader, _, f := one(t, mem.New(mem.Options{}))
	batch := relaytest.Batch(5, 2000)
	with := func(at int, value uint32) []byte { // a field of the batch that lies
		b := bytes.Clone(batch)
		binary.BigEndian.PutUint32(b[at:], value)
		return relaytest.Response(0, b, batch)
	}
	whole := relaytest.Response(0, batch)
	for name, b := range map[string][]byte{
		"no message of Kafka's": bytes.Repeat([]byte{0xff}, 3000),
		"nothing":               {},
		"cut off":               whole[:len(whole)-100],
		"too long":              append(bytes.Clone(whole), 1, 2, 3),
		"a batch without end":   with(8, 1<<31-1),
		"a batch of no length":  with(8, 0),
		"a negative length":     with(8, 1<<31),
		"offsets that go back":  with(23, 1<<31),
		"another format":        with(13, 0x03000001),
	} {
		answer(leader, b)
		if got, err := f.Fetch(2); err != nil || !bytes.Equal(got, b) {
			t.Errorf("%s: the follower got %d bytes of %d, %v", name, len(got), len(b), err)
		}
	}
	before, _ := way(leader, "")
	exchange(t, leader, f, 100, 0)
	if after, _ := way(leader, ""); after != before+14000 {
		t.Errorf("afterwards %d bytes go through the store, want 14000", after-before)
	}
}

// A batch may be as long as a request to the broker, 100 MiB. Followers' daemons rebuild no response of that size.
func TestLongestBatch(t *testing.T) {
	leader, _, f := one(t, mem.New(mem.Options{}))
	want := relaytest.Response(0, relaytest.Batch(0, wire.MaxMessage))
	answer(leader, want)
	got, err := f.Fetch(2)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("got %d bytes of %d, %v", len(got), len(want), err)
	}
	if stored, direct := way(leader, "buffer_full"); stored != 0 || direct != uint64(len(want)) {
		t.Errorf("%d bytes went through the store, and %d directly, want all %d", stored, direct, len(want))
	}
}

// poisoned has a bug that reading brings out from some time on.
type poisoned struct {
	backends.Bucket
	now atomic.Bool
}

func (b *poisoned) ReadAt(ctx context.Context, name string, p []byte, at int64) error {
	if b.now.Load() {
		panic("bug")
	}
	return b.Bucket.ReadAt(ctx, name, p, at)
}

// What breaks the daemon's code ends one connection, and the next fetches do not come to it at once.
func TestPanic(t *testing.T) {
	for name, parts := range map[string][][]byte{
		"one read":      {relaytest.Batch(0, 5000)},
		"several reads": {relaytest.Batch(0, 5000), relaytest.Batch(10, 200_000), relaytest.Batch(20, 5000)},
	} {
		t.Run(name, func(t *testing.T) {
			bucket := &poisoned{Bucket: mem.New(mem.Options{})}
			leader, follower, f := one(t, bucket)
			for _, b := range parts {
				answer(leader, relaytest.Response(0, b))
				if _, err := f.Fetch(2); err != nil {
					t.Fatal(err)
				}
			}
			bucket.now.Store(true)
			answer(leader, relaytest.Response(0, slices.Concat(parts[0], parts[len(parts)-1])))
			if b, err := f.Fetch(2); err == nil {
				t.Errorf("got %d bytes", len(b))
			}
			if err := follower.AwaitLeaders(0); err != nil {
				t.Fatal(err)
			}
			if why := follower.Relay.Status().Peers[0].FallbackReason; !strings.Contains(why, "panic") {
				t.Errorf("fetches are direct because: %q", why)
			}
		})
	}
}

// A daemon that speaks something else is not used, whatever it answers.
func TestAnotherProtocol(t *testing.T) {
	for name, tc := range map[string]struct {
		answer func(net.Conn)
		why    string
	}{
		"a newer one": {func(c net.Conn) {
			_ = wire.New(c).Send(wire.KindAck, &relayv1.Ack{Error: "version 1 of the relay's protocol, this daemon knows 2"})
		}, "this daemon knows 2"},
		"something else": {func(c net.Conn) { _, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n") }, "message of kind"},
		"nothing":        {func(net.Conn) {}, "EOF"},
	} {
		t.Run(name, func(t *testing.T) {
			c := start(t, 2, mem.New(mem.Options{}))
			leader, follower := c.Hosts[0], c.Hosts[1]
			address := leader.Relay.Status().Listen
			if err := follower.AwaitLeaders(1); err != nil {
				t.Fatal(err)
			}
			leader.Stop()
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			go func() {
				for {
					c, err := l.Accept()
					if err != nil {
						return
					}
					var hello relayv1.Handshake
					if wire.New(c).Expect(wire.KindHandshake, &hello) == nil {
						tc.answer(c)
					}
					c.Close()
				}
			}()
			why := ""
			for deadline := time.Now().Add(10 * time.Second); !strings.Contains(why, tc.why); time.Sleep(10 * time.Millisecond) {
				if why = follower.Relay.Status().Peers[0].FallbackReason; time.Now().After(deadline) {
					t.Fatalf("fetches are direct because: %q", why)
				}
			}
			if _, err := follower.Agent.Connect(t.Context(), &walbridgev1.ConnectRequest{Leader: 1, SourcePort: 1}); err == nil {
				t.Error("the agent is told to connect")
			}
		})
	}
}
