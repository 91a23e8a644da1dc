package relay_test

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// withUnknownField adds a field from a future release to m.
func withUnknownField[M proto.Message](m M) M {
	m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 1000, protowire.BytesType), "future"))
	return m
}

// replaceLeader replaces the leader's daemon with serve, which receives each connection after its handshake message.
func (f *fixture) replaceLeader(serve func(*wire.Conn)) {
	f.leader.Stop()
	l, err := f.network.Listen(f.leader.Relay.Status().Listen)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				if w := wire.New(c); w.Expect(wire.KindHandshake, &relayv1.Handshake{}) == nil {
					serve(w)
				}
			}()
		}
	}()
	advanceToHeartbeat()
	advance(time.Second) // The follower reconnects.
}

// futureLeader negotiates the given version and responds to each fetch with a message of the given kind.
func futureLeader(version uint32, responseKind wire.Kind) func(*wire.Conn) {
	return func(w *wire.Conn) {
		ack := withUnknownField(&relayv1.Ack{Version: version})
		_ = w.Send(wire.KindAck, ack)
		for kind, n, err := w.Next(); err == nil && w.CopyTo(io.Discard, n) == nil; kind, n, err = w.Next() {
			if kind == wire.KindHeartbeat {
				_ = w.Send(wire.KindAck, ack)
			} else {
				_ = w.SendBytes(responseKind, []byte("response"))
			}
		}
	}
}

func TestRollingUpgrade(t *testing.T) {
	runCluster(t, "follower first", func(t *testing.T, f *fixture) {
		_, ack := f.dialLeader(func(h *relayv1.Handshake) {
			h.Version, h.Zones = 9, append(h.Zones, "new")
			withUnknownField(h)
		})
		require.Empty(t, ack.Error)
		require.EqualValues(t, 1, ack.Version)
	})
	runCluster(t, "leader first", func(t *testing.T, f *fixture) {
		f.replaceLeader(futureLeader(1, wire.KindInline))
		require.Empty(t, peer(f.follower).FallbackReason)
		f.fetch([]byte("response"))
	})
	runCluster(t, "agent first", func(t *testing.T, f *fixture) {
		request := withUnknownField(&walbridgev1.ConnectRequest{Leader: 1})
		announced, err := f.follower.Agent.Connect(t.Context(), request)
		require.NoError(t, err)
		f.fetcher, err = f.follower.Redeem(announced)
		require.NoError(t, err)
		f.fetchNext()
	})
}

func TestFallbackFromIncompatibleLeader(t *testing.T) {
	for reason, serve := range map[string]func(*wire.Conn){
		"protocol version 3, want 1": futureLeader(3, wire.KindInline),
		"too old":                    func(w *wire.Conn) { _ = w.Send(wire.KindAck, &relayv1.Ack{Error: "too old"}) },
		"invalid message":            func(w *wire.Conn) { _, _ = io.WriteString(w, "HTTP/1.1 400 Bad Request\r\n") },
		"EOF":                        func(*wire.Conn) {},
	} {
		runCluster(t, reason, func(_ *testing.T, f *fixture) {
			f.replaceLeader(serve)
			f.requireFallback(reason)
		})
	}
	runCluster(t, "unknown response kind", func(_ *testing.T, f *fixture) {
		f.replaceLeader(futureLeader(1, 77))
		f.requireFetchFails("message of kind 77")
	})
}
