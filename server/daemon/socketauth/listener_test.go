package socketauth

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
)

func TestPermits(t *testing.T) {
	kafka := Peer{UID: 1000, GID: 200, Local: true}
	for _, tc := range []struct {
		name  string
		allow Allow
		peer  Peer
		want  bool
	}{
		{"no lists", Allow{}, kafka, true},
		{"listed user", Allow{UIDs: []uint32{7, 1000}}, kafka, true},
		{"listed group", Allow{UIDs: []uint32{7}, GIDs: []uint32{200}}, kafka, true},
		{"neither", Allow{UIDs: []uint32{200}, GIDs: []uint32{1000}}, kafka, false},
		{"root", Allow{UIDs: []uint32{7}}, Peer{UID: 0, Local: true}, true},
		{"the daemon's user", Allow{UIDs: []uint32{7}}, Peer{UID: 50, Local: true}, true},
		{"TCP client", Allow{UIDs: []uint32{7}}, Peer{Name: "10.0.0.1"}, true},
	} {
		if got := tc.allow.permits(tc.peer, 50); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}

type logBuffer struct {
	mu sync.Mutex
	strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Builder.Write(p)
}

func (b *logBuffer) lines() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.String(), "connection rejected")
}

func listen(t *testing.T, opts Options) (l *Listener, dial func() net.Conn) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s")
	inner, err := net.Listen("unix", path)
	require.NoError(t, err)
	opts.Registerer = prometheus.NewRegistry()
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
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("read: %v, want a closed connection", err)
	}
}

// Excess connections are rejected with rate-limited logging, and closed connections free their slots.
func TestFlood(t *testing.T) {
	var log logBuffer
	l, dial := listen(t, Options{Max: 4, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	accepted := make(chan net.Conn)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				close(accepted)
				return
			}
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
	registry := prometheus.NewRegistry()
	registry.MustRegister(l.rejected)
	families, err := registry.Gather()
	if err != nil || families[0].GetMetric()[0].GetCounter().GetValue() != 50 {
		t.Errorf("rejected %v, %v; want 50", families, err)
	}
	if n, limit := log.lines(), 1+int(time.Since(start).Seconds()); n < 1 || n > limit {
		t.Errorf("%d log lines for 50 rejections, want 1 to %d", n, limit)
	}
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
	if err != nil || p.PID != int32(os.Getpid()) || p.UID != uint32(os.Getuid()) || !p.Local {
		t.Errorf("peer %+v, %v", p, err)
	}
}
