//go:build integration

package netns_test

import (
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/netns"
)

func add(t *testing.T, n *netns.Network, zone string) *netns.Host {
	t.Helper()
	h, err := n.Add(zone)
	if errors.Is(err, netns.ErrUnsupported) {
		t.Skip(err)
	}
	require.NoError(t, err)
	return h
}

// connect returns the two ends of a connection from one host to the other.
func connect(t *testing.T, from, to *netns.Host) (client, server net.Conn) {
	t.Helper()
	l, err := to.Listen(0)
	require.NoError(t, err)
	defer l.Close()
	client, err = from.Dial(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)
	server, err = l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

// roundTrip returns the median round-trip time.
func roundTrip(t *testing.T, from, to *netns.Host) time.Duration {
	t.Helper()
	client, server := connect(t, from, to)
	go func() { _, _ = io.Copy(server, server) }()
	var times []time.Duration
	for range 101 {
		sent := time.Now()
		_, _ = client.Write([]byte{1})
		_, err := io.ReadFull(client, make([]byte, 1))
		require.NoError(t, err)
		times = append(times, time.Since(sent))
	}
	slices.Sort(times)
	return times[len(times)/2]
}

func TestNetwork(t *testing.T) {
	const delay = 2 * time.Millisecond
	n := netns.New(delay)
	defer n.Close()
	a, b, client := add(t, n, "a"), add(t, n, "b"), add(t, n, "")

	require.NotEqual(t, a.Subnet(), b.Subnet())
	require.Equal(t, a.Subnet(), add(t, n, "a").Subnet())

	local, remote := roundTrip(t, client, a), roundTrip(t, a, b)
	t.Logf("round trip: %v local, %v cross-AZ", local, remote)
	require.GreaterOrEqual(t, remote, max(2*delay, local), "cross-AZ round trip")

	const size = 64 << 20
	for _, tc := range []struct {
		name     string
		zone     string
		low, top int64
	}{{"between zones", "a", size, size * 11 / 10}, {"from a client", "", 0, 1000}} {
		n := netns.New(delay) // Late TCP acknowledgements of an earlier connection must not count.
		defer n.Close()
		b := add(t, n, "b")
		in, out := connect(t, add(t, n, tc.zone), b)
		before, began := n.CrossAZBytes(), time.Now()
		localBefore, remoteBefore := b.Received()
		go func() {
			_, _ = in.Write(make([]byte, size))
			in.Close()
		}()
		got, err := io.Copy(io.Discard, out)
		require.NoError(t, err, tc.name)
		require.EqualValues(t, size, got, tc.name)
		crossed := n.CrossAZBytes() - before
		t.Logf("%s: %.0f MB/s", tc.name, size/1e6/time.Since(began).Seconds())
		local, remote := b.Received()
		local, remote = local-localBefore, remote-remoteBefore
		require.Equal(t, tc.zone == "a", remote >= size, "%s: %d bytes from other zones", tc.name, remote)
		require.Equal(t, tc.zone == "a", local < size, "%s: %d bytes from its own zone", tc.name, local)
		require.GreaterOrEqual(t, crossed, tc.low, tc.name)
		require.LessOrEqual(t, crossed, tc.top, tc.name)
	}
}
