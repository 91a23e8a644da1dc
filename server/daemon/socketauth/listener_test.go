package socketauth

import (
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func listen(t *testing.T, opts Options) (l *Listener, dial func() net.Conn) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s")
	inner, err := net.Listen("unix", path)
	require.NoError(t, err)
	l = Listen(inner, opts)
	t.Cleanup(func() { l.Close() })
	return l, func() net.Conn {
		c, err := net.Dial("unix", path)
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
}

// requireClosed waits until the other end has closed c.
func requireClosed(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	_, err := c.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
}

// Excess connections are rejected with rate-limited logging, and closed connections free their slots.
func TestFlood(t *testing.T) {
	var log strings.Builder // guarded by l.mu
	l, dial := listen(t, Options{Max: 4, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	accepted := make(chan net.Conn)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			accepted <- c
		}
	}()
	dial()
	first := <-accepted
	dial()
	<-accepted
	start := time.Now()
	for range 50 {
		requireClosed(t, dial())
	}
	l.mu.Lock()
	lines := strings.Count(log.String(), "connection rejected")
	l.mu.Unlock()
	require.IsNonDecreasing(t, []int{1, lines, 1 + int(time.Since(start).Seconds())})
	first.Close()
	first.Close() // A second close releases nothing.
	dial()
	<-accepted
	requireClosed(t, dial())
}

func TestPeerIsThisProcess(t *testing.T) {
	l, dial := listen(t, Options{Max: 4, Logger: slog.New(slog.DiscardHandler)})
	dial()
	c, err := l.Listener.Accept()
	require.NoError(t, err)
	defer c.Close()
	p, err := identify(c)
	require.NoError(t, err)
	require.EqualValues(t, os.Getpid(), p.PID)
	require.EqualValues(t, os.Getuid(), p.UID)
}
