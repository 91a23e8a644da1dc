//go:build integration

package netns_test

import (
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/harness/netns"
)

func add(t *testing.T, n *netns.Network, zone string) *netns.Host {
	t.Helper()
	h, err := n.Add(zone)
	if errors.Is(err, netns.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// connect returns the two ends of a connection from one host to the other.
func connect(t *testing.T, from, to *netns.Host) (client, server net.Conn) {
	t.Helper()
	l, err := to.Listen(0)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = from.Dial(t.Context(), "tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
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
		if _, err := io.ReadFull(client, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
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

	if a.Subnet() == b.Subnet() || a.Subnet() != add(t, n, "a").Subnet() {
		t.Errorf("zones a and b have the subnets %s and %s", a.Subnet(), b.Subnet())
	}

	local, remote := roundTrip(t, client, a), roundTrip(t, a, b)
	t.Logf("round trip: %v local, %v cross-AZ", local, remote)
	if remote < 2*delay || local > remote {
		t.Errorf("cross-AZ round trip = %v, want at least %v and more than the local %v", remote, 2*delay, local)
	}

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
		if got, err := io.Copy(io.Discard, out); got != size || err != nil {
			t.Fatalf("%s: %d bytes arrived, %v", tc.name, got, err)
		}
		crossed := n.CrossAZBytes() - before
		t.Logf("%s: %.0f MB/s", tc.name, size/1e6/time.Since(began).Seconds())
		local, remote := b.Received()
		local, remote = local-localBefore, remote-remoteBefore
		if other := tc.zone == "a"; other != (remote >= size) || other != (local < size) {
			t.Errorf("%s: the host got %d bytes from its own zone and %d from others", tc.name, local, remote)
		}
		if crossed < tc.low || crossed > tc.top {
			t.Errorf("%s: %d bytes crossed, want %d to %d", tc.name, crossed, tc.low, tc.top)
		}
	}
}
