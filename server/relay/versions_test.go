package relay

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// later has the message carry a field that this version does not know.
func later[M proto.Message](m M) M {
	field := protowire.AppendTag(nil, 1000, protowire.BytesType)
	m.ProtoReflect().SetUnknown(protowire.AppendString(field, "what is this?"))
	return m
}

// laterLeader is the daemon of broker 1 from a release to come.
type laterLeader struct {
	version uint32    // that it welcomes followers with
	kind    wire.Kind // of its answers to fetches
	answer  []byte
}

func (d laterLeader) serve(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			w := wire.New(c)
			var hello relayv1.Handshake
			if w.Expect(wire.KindHandshake, &hello) != nil || w.Send(wire.KindAck, later(&relayv1.Ack{Version: d.version})) != nil {
				return
			}
			for {
				kind, n, err := w.Next()
				if err != nil {
					return
				}
				if _, err := w.ReadPayload(n); err != nil {
					return
				}
				if kind == wire.KindHeartbeat {
					err = w.Send(wire.KindAck, later(&relayv1.Ack{Version: d.version}))
				} else {
					header := append([]byte{byte(d.kind)}, wire.KafkaLength(len(d.answer))...)
					_, err = w.Write(append(header, d.answer...))
				}
				if err != nil {
					return
				}
			}
		}()
	}
}

// follow starts the relay of broker 2, as it is now, with a leader.
func follow(t *testing.T, leader laterLeader) *Relay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go leader.serve(l)
	r, err := New(Options{
		ClusterID: "c", BrokerID: 2, Listen: fmt.Sprintf("127.0.0.2:%d", l.Addr().(*net.TCPAddr).Port), BufferSize: 1 << 20,
		Silence: 10 * time.Second, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	v := newClusterMetadata(&walbridgev1.SessionRequest{BrokerId: 2, Enabled: true, Brokers: []*walbridgev1.BrokerEndpoint{
		{BrokerId: 1, Host: "127.0.0.1", Rack: "a"}, {BrokerId: 2, Host: "127.0.0.2", Rack: "b"},
	}}, false)
	r.metadata.Store(v)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return r
}

// await waits until the reason why fetches from broker 1 are direct contains a text; an empty one means that there is none.
func await(t *testing.T, r *Relay, text string) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		why := r.Status().GetPeers()
		if len(why) == 1 && strings.Contains(why[0].FallbackReason, text) && (text == "") == (why[0].FallbackReason == "") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("broker 2 fetches from: %v; want direct because %q", why, text)
		}
	}
}

// fetch fetches from broker 1 as the broker does that the agent has led here. The agent is of a later version, too.
func fetch(t *testing.T, r *Relay) ([]byte, error) {
	local, err := net.Listen("tcp", "127.0.0.1:0") // Its port is free afterwards.
	if err != nil {
		t.Fatal(err)
	}
	from := local.Addr().(*net.TCPAddr)
	local.Close()
	to, err := r.Connect(t.Context(), later(&walbridgev1.ConnectRequest{Leader: 1, SourcePort: uint32(from.Port)}))
	if err != nil {
		t.Fatal(err)
	}
	c, err := (&net.Dialer{LocalAddr: from}).Dial("tcp", fmt.Sprintf("127.0.0.1:%d", to.Port))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.ReplicaState.ID = 17, 2
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 7)); err != nil {
		t.Fatal(err)
	}
	answer := make([]byte, 100)
	n, err := c.Read(answer)
	return answer[:n], err
}

// Daemons are upgraded one after the other. A later one speaks the older version with those that know no other.
func TestLeaderIsUpgradedFirst(t *testing.T) {
	response := []byte("a response")
	r := follow(t, laterLeader{version: 1, kind: wire.KindInline, answer: response})
	await(t, r, "")
	if got, err := fetch(t, r); err != nil || !bytes.HasSuffix(got, response) {
		t.Errorf("got %q, %v", got, err)
	}
}

// Whatever does not fit together fetches directly, and says why.
func TestLeaderSpeaksAnotherLanguage(t *testing.T) {
	await(t, follow(t, laterLeader{version: 3}), "speaks version 3 of the relay's protocol, this daemon 1")

	r := follow(t, laterLeader{version: 1, kind: 77})
	await(t, r, "")
	if got, err := fetch(t, r); err == nil {
		t.Errorf("got %q", got)
	}
	await(t, r, "message of kind 77")
}
