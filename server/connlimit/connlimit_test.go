package connlimit

import (
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// fakeListener accepts connections from 10.0.0.host, which send zeros endlessly.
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

func (c *fakeConn) RemoteAddr() net.Addr       { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, c.host)} }
func (c *fakeConn) Read(p []byte) (int, error) { return len(p), nil }
func (c *fakeConn) Close() error               { c.closed = true; return nil }

func accept(t *testing.T, l *Listener, host byte) *Conn {
	l.Listener.(*fakeListener).host = host
	c, err := l.Accept()
	require.NoError(t, err)
	return c.(*Conn)
}

func isClosed(c *Conn) bool { return c.Conn.(*fakeConn).closed }

func TestFloodEvictsOnlyItself(t *testing.T) {
	const limit, peer = 16, 1
	for name, tc := range map[string]struct {
		host              func(i int) byte
		admitted, pending int // connections of the peer
	}{
		"one address":        {func(int) byte { return 9 }, 0, limit/2 - 1},
		"many addresses":     {func(i int) byte { return byte(10 + i) }, 1, limit / 4},
		"the peer's address": {func(int) byte { return peer }, 2 * limit, 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := Listen(&fakeListener{}, Options{Max: limit})
			var conns, flood []*Conn
			for i := range tc.admitted + tc.pending {
				if conns = append(conns, accept(t, l, peer)); i < tc.admitted {
					conns[i].Admit()
				}
			}
			for i := range 200 {
				if flood = append(flood, accept(t, l, tc.host(i))); len(flood)+tc.pending > limit {
					require.True(t, isClosed(flood[0]), "the oldest connection of the flood is evicted")
					require.NoError(t, flood[0].Close())
					flood = flood[1:]
				}
			}
			for _, c := range append(conns, flood...) {
				require.False(t, isClosed(c))
				require.NoError(t, c.Close())
				require.NoError(t, c.Close())
			}
			require.Empty(t, l.sources)
			require.Empty(t, l.handlers)
		})
	}
}

func TestAcceptWaitsForEvictedHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Listen(&fakeListener{}, Options{Max: 1})
		evicted, accepted := accept(t, l, 1), make(chan net.Conn, 1)
		accept(t, l, 1)
		go func() {
			c, _ := l.Accept()
			accepted <- c
		}()
		synctest.Wait()
		require.Empty(t, accepted)
		require.NoError(t, evicted.Close())
		require.NotNil(t, <-accepted)
	})
}

func TestReadLimit(t *testing.T) {
	c := accept(t, Listen(&fakeListener{}, Options{Max: 1, MaxBytes: 1000}), 1)
	b, err := io.ReadAll(c)
	require.ErrorIs(t, err, ErrReadLimit)
	require.Len(t, b, 1000)
	c.Admit()
	_, err = io.ReadFull(c, make([]byte, 2000))
	require.NoError(t, err)
}
