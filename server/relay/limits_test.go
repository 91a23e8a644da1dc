package relay_test

import (
	"encoding/binary"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
)

func TestFloodDoesNotAffectPeers(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		f.fetchNext()
		address := f.leader.Relay.Status().Listen
		for i := range 600 {
			c, err := f.network.Dial(t.Context(), &net.TCPAddr{IP: net.IPv4(127, 1, byte(i>>8), byte(i))}, address)
			require.NoError(t, err)
			defer c.Close()
		}
		synctest.Wait()
		require.Contains(t, scrape(f.leader), `connections_rejected_total{reason="evicted"} 344`)
		require.Equal(t, fetchBytes, f.fetchNext(), "stored bytes of an established connection")
		f.connect(f.follower)
		require.Equal(t, fetchBytes, f.fetchNext(), "stored bytes of a new connection")
	})
}

func TestConnectionsPerFollower(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		for range 127 { // The heartbeats use another one.
			f.connect(f.follower)
			synctest.Wait()
		}
		advanceToHeartbeat()
		_, err := f.follower.Connect(1)
		require.NoError(t, err)
		f.requireFallback("too many relay connections")
		require.NoError(t, f.fetcher.Close())
		f.connect(f.Hosts[2])
		advanceToHeartbeat()
		f.connect(f.follower)
		require.Equal(t, fetchBytes, f.fetchNext())
	}, func(o *relaytest.Options) { o.Hosts = 3 })
}

func withSmallBuffer(o *relaytest.Options) { o.BufferSize = 32 << 20 }

// Stalled connections with full responses and unfinished requests would together exceed the budget.
func TestLaggingFollowersDoNotStarveOthers(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		setResponse(f.leader, relaytest.Response(1000, relaytest.Batch(0, 8<<20)))
		f.leader.SkipUploads.Store(true)
		for size := 4 << 20; size > 16<<10; size /= 2 {
			w, _ := f.dialLeader(func(*relayv1.Handshake) {})
			defer w.Close()
			require.NoError(t, w.SendBytes(wire.KindRequest, relaytest.FetchRequest(2)[4:]))
			for range 2 {
				w, _ = f.dialLeader(func(*relayv1.Handshake) {})
				defer w.Close()
				_, err := w.Write(binary.BigEndian.AppendUint32([]byte{byte(wire.KindRequest)}, uint32(size)))
				require.NoError(t, err)
			}
		}
		synctest.Wait()
		require.Positive(t, peer(f.leader).InlineBytes["buffer_full"])
		f.leader.SkipUploads.Store(false)
		require.Equal(t, 3<<20, f.fetch(relaytest.Response(0, nil, relaytest.Batch(0, 3<<20))))
	}, withSmallBuffer)
}

// The follower's daemon is also a leader, and has spent its share on that side.
func TestFollowerWithoutMemoryRequestsRecordsInline(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		setResponse(f.follower, relaytest.Response(1000, relaytest.Batch(0, 8<<20)))
		f.follower.SkipUploads.Store(true)
		require.NoError(t, f.Hosts[2].AwaitLeaders(2))
		stalled, err := f.Hosts[2].Connect(2)
		require.NoError(t, err)
		_, err = stalled.Write(relaytest.FetchRequest(3))
		require.NoError(t, err)
		synctest.Wait()

		f.fetch(relaytest.Response(0, relaytest.Batch(0, 8<<20)))
		require.Equal(t, map[string]uint64{"buffer_full": 8 << 20}, peer(f.leader).InlineBytes)
		require.Zero(t, peer(f.follower).ReadsFailed)

		advance(time.Minute) // The leader frees a response that was not requested again, and keeps the connection.
		f.offset = 10
		require.Equal(t, fetchBytes, f.fetchNext())
		advance(time.Minute)
		require.Equal(t, fetchBytes, f.fetchNext())
	}, withSmallBuffer, func(o *relaytest.Options) { o.Hosts = 3 })
}

// Two followers with eight fetchers each need 2*16+16 connections from the leader's address, and 2*(8+2) others.
func TestBrokerConnectionLimits(t *testing.T) {
	withCluster(t, func(t *testing.T, f *fixture) {
		const override = "add 127.0.0.1:48 to max.connections.per.ip.overrides"
		apply := func(limits *walbridgev1.ConnectionLimits) {
			f.leader.Metadata.ConnectionLimits = limits
			f.report(f.leader)
			advance(2 * time.Second)
		}
		for _, tc := range []struct {
			perIP, total int32
			overrides    map[string]int32
			remedy       string
		}{
			{48, 68, nil, ""},
			{47, 68, nil, override},
			{0, 68, map[string]int32{"127.0.0.1": 48}, ""},
			{16, 68, map[string]int32{"127.0.0.2": 48}, override},
			{48, 68, map[string]int32{"127.0.0.1": 16}, override},
			{48, 67, nil, "raise max.connections to 68"},
		} {
			apply(&walbridgev1.ConnectionLimits{
				PerIp: tc.perIP, PerIpOverrides: tc.overrides, Total: tc.total, ReplicaFetchers: 8,
			})
			if tc.remedy != "" {
				f.requireFallback(tc.remedy)
			} else {
				require.Empty(t, peer(f.follower).FallbackReason)
			}
		}

		apply(&walbridgev1.ConnectionLimits{PerIp: 20, Total: 100, ReplicaFetchers: 1})
		for range 4 { // The follower has more fetchers than the leader assumes.
			f.connect(f.follower)
			require.Equal(t, fetchBytes, f.fetchNext())
		}
		f.connect(f.follower)
		f.requireFetchFails("127.0.0.1:26")
	}, func(o *relaytest.Options) { o.Hosts = 3 })
}
