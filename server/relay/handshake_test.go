package relay_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// Both daemons filter requests, because the leader's cannot trust the follower's.
func TestOnlyReplicaFetcherRequestsAreForwarded(t *testing.T) {
	fetch := func(replica int32) kmsg.Request {
		r := kmsg.NewPtrFetchRequest()
		r.Version, r.ReplicaState.ID = 17, replica
		return r
	}
	for name, request := range map[string]kmsg.Request{
		"produce": kmsg.NewPtrProduceRequest(), "metadata": kmsg.NewPtrMetadataRequest(),
		"consumer fetch": fetch(-1), "fetch by another broker": fetch(3),
	} {
		runCluster(t, name, func(t *testing.T, f *fixture) {
			respond := func(int32) []byte {
				t.Error("the request reached the broker")
				return relaytest.Response(0)
			}
			f.leader.Respond.Store(&respond)
			message := kmsg.NewRequestFormatter().AppendRequest(nil, request, 7)
			_, err := f.connect(f.follower).Write(message)
			require.NoError(t, err)
			_, err = f.fetcher.Read(make([]byte, 1))
			require.ErrorIs(t, err, io.EOF)
			f.requireFallback("replica")

			w, ack := f.dialLeader(func(*relayv1.Handshake) {})
			require.Empty(t, ack.Error)
			require.NoError(t, w.SendBytes(wire.KindRequest, message[4:]))
			_, _, err = w.Next()
			require.ErrorIs(t, err, io.EOF)
		})
	}
}

func TestInvalidHandshakeIsRejected(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		for reason, modify := range map[string]func(*relayv1.Handshake){
			"of cluster relaytest": func(h *relayv1.Handshake) { h.ClusterId = "other" },
			"serves broker 1":      func(h *relayv1.Handshake) { h.Leader = 2 },
			"not in the cluster":   func(h *relayv1.Handshake) { h.Follower = 9 },
			"advertises 127.0.0.3": func(h *relayv1.Handshake) { h.Follower = 3 },
			"no protocol version":  func(h *relayv1.Handshake) { h.Version = 0 },
			"security protocol":    func(h *relayv1.Handshake) { h.SecurityProtocol = "SASL_SSL" },
			"zone a":               func(h *relayv1.Handshake) { h.Zones = []string{"other"} },
		} {
			_, ack := f.dialLeader(modify)
			require.Contains(t, ack.Error, reason)
		}
	}, func(o *relaytest.Options) { o.Hosts = 3 })
}
