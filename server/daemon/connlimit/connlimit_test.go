package connlimit

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// fakeListener accepts connections from 10.0.0.host.
type fakeListener struct {
	net.Listener
	host byte
}

func (l *fakeListener) Accept() (net.Conn, error) { return &fakeConn{host: l.host}, nil }

type fakeConn struct {
	net.Conn
	host   byte
	closed bool
}

func (c *fakeConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, c.host)} }
func (c *fakeConn) Close() error         { c.closed = true; return nil }

func TestFloodEvictsOnlyItself(t *testing.T) {
	const limit, client = 16, 1
	inner := &fakeListener{}
	l := Listen(inner, limit)
	accept := func(host byte) *conn {
		inner.host = host
		c, err := l.Accept()
		require.NoError(t, err)
		return c.(*conn)
	}
	var conns, flood []*conn
	for range limit/2 - 1 {
		conns = append(conns, accept(client))
	}
	for range 200 {
		if flood = append(flood, accept(9)); len(flood)+len(conns) > limit {
			require.True(t, flood[0].Conn.(*fakeConn).closed, "the oldest connection of the flood is evicted")
			flood = flood[1:]
		}
	}
	for _, c := range append(conns, flood...) {
		require.False(t, c.Conn.(*fakeConn).closed)
		require.NoError(t, c.Close())
	}
	require.Empty(t, l.(*listener).open)
}
