package relay_test

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// fetchBytes is the size of the records in fixture.fetchNext.
const fetchBytes = 14_000

// policy is the default, except that requests are free, so that small responses are stored too.
var policy = inlinepolicy.New(cost.Storage{Prices: cost.Prices{cost.Writes: {}, cost.Reads: {}}}, 0, time.Hour)

// fixture is a cluster on an in-memory network, with the production timeouts. Broker 1 leads and broker 2 follows.
type fixture struct {
	*relaytest.Cluster
	t                *testing.T
	network          relaytest.MemNetwork
	faults           *faulty.Plan // of zone a; zone b is always healthy
	leader, follower *relaytest.Host
	fetcher          *relaytest.Fetcher
	offset           int64
}

// withCluster runs test in a synctest bubble.
func withCluster(t *testing.T, test func(*testing.T, *fixture), options ...func(*relaytest.Options)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, faults: faulty.NewPlan(1)}
		opts := relaytest.Options{
			Hosts: 2, Network: &f.network,
			Zones: []backends.Zone{
				{Name: "a", Bucket: faulty.Wrap(mem.New(mem.Options{}), f.faults)},
				{Name: "b", Bucket: mem.New(mem.Options{})},
			},
			Policy: policy,
			Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
		}
		for _, apply := range options {
			apply(&opts)
		}
		cluster, err := relaytest.Start(opts)
		require.NoError(t, err)
		defer cluster.Close()
		f.Cluster, f.leader, f.follower = cluster, cluster.Hosts[0], cluster.Hosts[1]
		advance(time.Second) // A handshake that precedes the leader's first metadata is repeated after a second.
		test(t, f)
	})
}

// runCluster runs withCluster as a subtest.
func runCluster(t *testing.T, name string, test func(*testing.T, *fixture), options ...func(*relaytest.Options)) {
	t.Run(name, func(t *testing.T) { withCluster(t, test, options...) })
}

// advance moves the clock and waits for all work that is due.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) report(h *relaytest.Host) {
	f.t.Helper()
	require.NoError(f.t, h.Report())
	synctest.Wait()
}

// connect replaces f.fetcher with a new fetcher on h.
func (f *fixture) connect(h *relaytest.Host) *relaytest.Fetcher {
	f.t.Helper()
	require.NoError(f.t, h.AwaitLeaders(len(f.Hosts)-1))
	fetcher, err := h.Connect(1)
	require.NoError(f.t, err)
	f.fetcher = fetcher
	return fetcher
}

// setResponse makes h's broker return response for every fetch.
func setResponse(h *relaytest.Host, response []byte) {
	h.Respond.Store(new(func(int32) []byte { return response }))
}

func (f *fixture) setLeaderHung(hung bool) { f.network.SetHung(f.leader.Relay.Status().Listen, hung) }

// tryFetch makes the leader return response and fetches it as broker 2, connecting on first use.
func (f *fixture) tryFetch(response []byte) ([]byte, error) {
	f.t.Helper()
	if f.fetcher == nil {
		f.connect(f.follower)
	}
	setResponse(f.leader, response)
	return f.fetcher.Fetch(2)
}

// fetch checks that response arrives unmodified, and returns how many of its bytes went through a bucket.
func (f *fixture) fetch(response []byte) (stored int) {
	f.t.Helper()
	before := peer(f.leader).StoredBytes
	got, err := f.tryFetch(response)
	require.NoError(f.t, err)
	require.True(f.t, bytes.Equal(response, got), "the follower's response differs from the leader's")
	return int(peer(f.leader).StoredBytes - before)
}

// fetchNext fetches fetchBytes of new batches in two partitions.
func (f *fixture) fetchNext() (stored int) {
	f.t.Helper()
	f.offset += 10
	return f.fetch(relaytest.Response(0, relaytest.Batch(f.offset, 5000), relaytest.Batch(f.offset, 9000)))
}

// peer returns h's status for the other broker with the lowest id.
func peer(h *relaytest.Host) *walbridgev1.RelayPeer { return h.Relay.Status().Peers[0] }

// requireFallback checks that the follower does not relay for the given reason.
func (f *fixture) requireFallback(reason string) {
	f.t.Helper()
	synctest.Wait()
	require.Contains(f.t, peer(f.follower).FallbackReason, reason)
	_, err := f.follower.Connect(1)
	require.ErrorContains(f.t, err, reason)
}

// requireFetchFails checks that the next fetch fails, and causes a fallback for the given reason.
func (f *fixture) requireFetchFails(reason string) {
	f.t.Helper()
	_, err := f.tryFetch(relaytest.Response(0))
	require.Error(f.t, err)
	f.requireFallback(reason)
}

// sendHandshake connects to the leader's daemon from broker 2's host and sends its handshake, after applying modify. A
// nil config is plaintext.
func (f *fixture) sendHandshake(config *tls.Config, modify func(*relayv1.Handshake)) *wire.Conn {
	f.t.Helper()
	c, err := f.network.Dial(f.t.Context(), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}, f.leader.Relay.Status().Listen)
	require.NoError(f.t, err)
	if config != nil {
		c = tls.Client(c, config)
	}
	handshake := &relayv1.Handshake{
		Version: 1, ClusterId: relaytest.ClusterID, Follower: 2, Leader: 1, Zones: []string{"a", "b"},
		SecurityProtocol: f.leader.Metadata.SecurityProtocol,
	}
	modify(handshake)
	w := wire.New(c)
	_ = w.Send(wire.KindHandshake, handshake) // Reading the response fails as well.
	return w
}

// dialLeader is like sendHandshake without TLS, and also returns the response.
func (f *fixture) dialLeader(modify func(*relayv1.Handshake)) (*wire.Conn, *relayv1.Ack) {
	f.t.Helper()
	w, ack := f.sendHandshake(nil, modify), &relayv1.Ack{}
	require.NoError(f.t, w.Expect(wire.KindAck, ack))
	return w, ack
}
