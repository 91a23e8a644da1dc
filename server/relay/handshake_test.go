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
	for name, message := range map[string][]byte{
		"produce":                 kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrProduceRequest(), 7),
		"metadata":                kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrMetadataRequest(), 7),
		"consumer fetch":          relaytest.FetchRequest(-1),
		"fetch by another broker": relaytest.FetchRequest(3),
	} {
		runCluster(t, name, func(t *testing.T, f *fixture) {
			f.forbidRequests()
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
