//go:build integration

package relay_test

import (
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// TestRelayPortFlood uses PLAINTEXT, where a process on a broker's host can also complete the handshake.
func TestRelayPortFlood(t *testing.T) {
	c := startCluster(t, testbed.Config{Kafka: kafka.Config{Properties: withShortCooldown(map[string]string{
		relayKey: "true", "replica.lag.time.max.ms": "10000", "num.replica.fetchers": "2",
	})}})
	leader := c.Zones[0]
	c.createTopic(t, "bulk", 1, map[string]string{topicKey: "true"})
	bulk := c.produceBulk(t, "bulk", 3)
	awaitRoute(t, leader, bulk.topic, true, topicKey)
	address := relayStatus(t, leader).GetListen()
	followerHost := net.IPv4(127, 0, 2, 2) // The advertised inter-broker address of broker 2.

	t.Run("flood", func(t *testing.T) {
		// Kafka shrinks an ISR within 1.5 times replica.lag.time.max.ms.
		ctx := fixture.Deadline(t, 16*time.Second)
		var opened, accepted atomic.Int64
		var floods sync.WaitGroup
		for i := range 8 { // Half of the handshakes exceed the size limit.
			message := unfinished(wire.KindHandshake, []int{4 << 10, 64 << 10}[i%2])
			floods.Go(func() {
				flood(ctx, net.IPv4(127, 0, 9, byte(i+1)), address, 256, 0, func(conn net.Conn) {
					opened.Add(1)
					_, _ = conn.Write(message)
				})
			})
		}
		handshake := &relayv1.Handshake{
			Version: 1, ClusterId: c.Testbed.Cluster.ID, Follower: 2, Leader: 1, SecurityProtocol: "PLAINTEXT",
			Zones: []string{"zone-a", "zone-b", "zone-c"},
		}
		for _, message := range [][]byte{unfinished(wire.KindResend, 64<<20), unfinished(wire.KindRequest, 8<<20)} {
			floods.Go(func() {
				flood(ctx, followerHost, address, 48, 100*time.Millisecond, func(conn net.Conn) {
					w, ack := wire.New(conn), &relayv1.Ack{}
					_ = w.Send(wire.KindHandshake, handshake) // Expect then fails too.
					if w.Expect(wire.KindAck, ack) == nil && ack.Error == "" {
						accepted.Add(1)
						_, _ = conn.Write(message)
					}
				})
			})
		}
		floods.Wait()
		peak, err := process.PeakMemory(leader.Daemon.PID())
		require.NoError(t, err)
		t.Logf("%d handshakes, %d messages, peak RSS %d MiB", opened.Load(), accepted.Load(), peak>>20)
		require.Greater(t, int(opened.Load()), 2048, "unfinished handshakes")
		require.GreaterOrEqual(t, int(accepted.Load()), 16, "unfinished messages")
		require.Less(t, int(peak>>20), 400, "peak RSS in MiB")
		awaitRoute(t, leader, bulk.topic, true, topicKey)
	})

	t.Run("broker's connection limit", func(t *testing.T) {
		const key = "max.connections.per.ip.overrides"
		host := netip.MustParseAddrPort(address).Addr().String()
		c.configureBrokers(t, setting(key, host+":4")) // Two fetchers of two followers would leave nothing.
		c.awaitPeers(t, leader, "all fetchers are direct", func(p *walbridgev1.RelayPeer) bool {
			return p.GetFetchers() == 0
		})
		c.awaitPeers(t, c.Zones[1], "the override is named", func(p *walbridgev1.RelayPeer) bool {
			return (p.GetBrokerId() == 1) == strings.Contains(p.GetFallbackReason(), host+":24 to "+key)
		})
		bulk.awaitAcks(t, 100)
		c.configureBrokers(t, setting(key, host+":24"))
		awaitRoute(t, leader, bulk.topic, true, topicKey)
	})
	bulk.verify(t)
	c.checkReplication(t)
}

// unfinished returns a message without its last byte.
func unfinished(kind wire.Kind, length int) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{byte(kind)}, uint32(length)), make([]byte, length-1)...)
}

// flood opens connections until ctx is done, with a pause after each, and keeps the last ones open.
func flood(ctx context.Context, from net.IP, address string, keep int, pause time.Duration, use func(net.Conn)) {
	var open []net.Conn
	for dialer := (net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}); ctx.Err() == nil; time.Sleep(pause) {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			continue
		}
		_ = conn.(*net.TCPConn).SetLinger(0) // TIME_WAIT would exhaust the ports.
		_ = conn.SetDeadline(time.Now().Add(2 * time.Second))
		use(conn)
		if open = append(open, conn); len(open) > keep {
			_ = open[0].Close()
			open = open[1:]
		}
	}
	for _, conn := range open {
		_ = conn.Close()
	}
}
