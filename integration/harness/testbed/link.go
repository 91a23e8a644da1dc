package testbed

import (
	"bufio"
	"io"
	"net"
	"sync"
	"time"
)

// linkChunkBytes is how much one connection sends before it is the turn of the next.
const linkChunkBytes = 32 << 10

// Link is a bottleneck in front of servers. As with TCP, the busy connections get equal shares of it. The zero value has no
// limit. It is safe for concurrent use.
type Link struct {
	mu             sync.Mutex
	bytesPerSecond float64
	delay          time.Duration
	// busyUntil is when the bytes that have entered the link will have left it.
	busyUntil time.Time
}

// Limit sets the bandwidth towards the servers, and the delay of each of their writes. Zero values remove the limits.
func (l *Link) Limit(bytesPerSecond float64, delay time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytesPerSecond = bytesPerSecond
	l.delay = delay
}

// reserve returns the time until the given number of bytes have crossed the link.
func (l *Link) reserve(bytes int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bytesPerSecond == 0 {
		return 0
	}
	queued := max(0, time.Until(l.busyUntil))
	wait := queued + time.Duration(float64(bytes)/l.bytesPerSecond*float64(time.Second))
	l.busyUntil = time.Now().Add(wait)
	return wait
}

func (l *Link) responseDelay() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.delay
}

type linkListener struct {
	net.Listener
	link *Link
}

func (l linkListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	incoming := bufio.NewReaderSize(linkReader{source: conn, link: l.link}, linkChunkBytes)
	return linkConn{Conn: conn, link: l.link, incoming: incoming}, nil
}

// linkReader reads chunks at the speed of the link.
type linkReader struct {
	source io.Reader
	link   *Link
}

func (r linkReader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p[:min(len(p), linkChunkBytes)])
	if n > 0 {
		time.Sleep(r.link.reserve(n))
	}
	return n, err
}

type linkConn struct {
	net.Conn
	link *Link
	// incoming is buffered, because a sleep for each small read would take far longer than its bytes.
	incoming *bufio.Reader
}

func (c linkConn) Read(p []byte) (int, error) { return c.incoming.Read(p) }

func (c linkConn) Write(p []byte) (int, error) {
	time.Sleep(c.link.responseDelay())
	return c.Conn.Write(p)
}
