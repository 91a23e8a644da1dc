package testbed

import (
	"bufio"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// echo returns a connection through p to an echo server in zone 2.
func echo(t *testing.T, p *proxies) *net.TCPConn {
	const port = "127.0.2.1:0"
	echo, err := net.Listen("tcp", port)
	require.NoError(t, err)
	t.Cleanup(func() { echo.Close() })
	go func() {
		c, acceptErr := echo.Accept()
		if acceptErr == nil {
			_, _ = io.Copy(c, c)
		}
	}()
	t.Cleanup(p.close)
	at := echo.Addr().(*net.TCPAddr).Port
	require.NoError(t, p.add(kafka.Network{Host: "127.0.2.1", ProxyHost: "127.0.2.2"}, at))
	c, err := net.DialTCP("tcp", nil, &net.TCPAddr{IP: net.IPv4(127, 0, 2, 2), Port: at})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// The first request of a SASL handshake has no client ID.
func TestShortRequest(t *testing.T) {
	c := echo(t, newProxies())
	request := []byte("\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x00\xff\xff")
	_, err := c.Write(request)
	require.NoError(t, err)
	_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
	_, err = io.ReadFull(c, make([]byte, len(request)))
	require.NoError(t, err)
}

// A cut delays the traffic of one link until it is healed.
func TestCut(t *testing.T) {
	p := newProxies()
	c := echo(t, p)
	// The client ID identifies broker 3, in zone 3.
	in := bufio.NewReader(c)
	request := "\x00\x00\x00\x18\x00\x01\x00\x0f\x00\x00\x00\x00\x00\x12broker-3-fetcher-0\n"
	exchange := func(limit time.Duration) error {
		_ = c.SetReadDeadline(time.Now().Add(limit))
		_, err := in.ReadString('\n')
		return err
	}
	send := func() {
		_, err := io.WriteString(c, request)
		require.NoError(t, err)
	}
	const shortTimeout, longTimeout = 100 * time.Millisecond, 10 * time.Second
	send()
	require.NoError(t, exchange(longTimeout))
	p.cut(link{1, 2})
	send()
	require.NoError(t, exchange(longTimeout), "after a cut between other zones")
	for _, w := range []link{{3, 2}, {2, 3}} {
		p.cut(w)
		send()
		require.Error(t, exchange(shortTimeout), "the proxy forwarded bytes although %v is cut", w)
		p.heal()
		require.NoError(t, exchange(longTimeout), "after %v was healed", w)
	}
	require.Positive(t, p.bytes.Load(), "cross-AZ bytes")
}
