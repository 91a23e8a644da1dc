package s3

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
)

// crypto/tls makes one system call for each record of 16 KiB. The types in this file put buffers between TLS and the socket,
// so that a typical object needs two to four calls.
const (
	// socketReadBytes is the size of each connection's read buffer.
	socketReadBytes = 64 << 10
	// socketWriteBytes is the size of a write buffer, which a connection holds only while it writes.
	socketWriteBytes = 256 << 10
)

var writeBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, socketWriteBytes) }}

// dialBatchingTLS opens a TLS connection with the dialer, the TLS configuration and the handshake timeout of a transport.
func dialBatchingTLS(ctx context.Context, t *http.Transport, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	tcp, err := t.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	config := t.TLSClientConfig.Clone()
	config.ServerName = host
	socket := &bufferedSocket{Conn: tcp, reader: bufio.NewReaderSize(tcp, socketReadBytes)}
	conn := tls.Client(socket, config)

	ctx, cancel := context.WithTimeout(ctx, t.TLSHandshakeTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = tcp.Close()
		return nil, fmt.Errorf("TLS handshake with %s: %w", address, err)
	}
	return &batchingConn{Conn: conn, socket: socket}, nil
}

// batchingConn is a TLS connection that sends all records of one write together. Writes must not be concurrent.
type batchingConn struct {
	net.Conn
	socket *bufferedSocket
}

func (c *batchingConn) Write(p []byte) (int, error) {
	c.socket.beginBatch()
	n, err := c.Conn.Write(p)
	flushErr := c.socket.endBatch()
	return n, cmp.Or(err, flushErr)
}

// ReadFrom sends the part of a request's body that exceeds the buffer of net/http.
func (c *batchingConn) ReadFrom(body io.Reader) (int64, error) {
	c.socket.beginBatch()
	n, err := io.Copy(c.Conn, body)
	flushErr := c.socket.endBatch()
	return n, cmp.Or(err, flushErr)
}

// Close closes the socket, which ends a blocked write. It sends no close_notify alert, because that alert would wait behind
// the blocked write. Every request states its length, so the server needs no alert to detect a truncation.
func (c *batchingConn) Close() error { return c.socket.Close() }

// bufferedSocket is the connection below TLS.
type bufferedSocket struct {
	net.Conn
	reader *bufio.Reader

	// mu is needed because a TLS read can write, for example to respond to a key update.
	mu sync.Mutex
	// batch is nil except between beginBatch and endBatch.
	batch *bufio.Writer
}

func (s *bufferedSocket) Read(p []byte) (int, error) { return s.reader.Read(p) }

func (s *bufferedSocket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.batch == nil {
		return s.Conn.Write(p)
	}
	return s.batch.Write(p)
}

// beginBatch buffers the following writes.
func (s *bufferedSocket) beginBatch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batch = writeBuffers.Get().(*bufio.Writer)
	s.batch.Reset(s.Conn)
}

// endBatch sends the buffered writes.
func (s *bufferedSocket) endBatch() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.batch.Flush()
	s.batch.Reset(nil)
	writeBuffers.Put(s.batch)
	s.batch = nil
	return err
}
