//go:build integration && release

package upload_test

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// daemonSocket is the Unix socket that the agent connects to. Tests replace the server behind it.
type daemonSocket struct {
	path string
	stop func()
}

// server serves a listener until it is closed, and then closes all connections.
type server func(net.Listener)

func (d *daemonSocket) close() {
	if d.stop != nil {
		d.stop()
		d.stop = nil
	}
}

// serve closes the current server and starts s.
func (d *daemonSocket) serve(t *testing.T, s server) {
	t.Helper()
	d.close()
	l, err := net.Listen("unix", d.path)
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { s(l) })
	d.stop = func() {
		_ = l.Close()
		running.Wait()
	}
}

// rawServer calls handle in a new goroutine for each connection.
func rawServer(handle func(net.Conn)) server {
	return func(l net.Listener) {
		var handlers sync.WaitGroup
		defer handlers.Wait()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			defer c.Close()
			handlers.Go(func() { handle(c) })
		}
	}
}

// proxyTo forwards connections to the socket at path, and delays each chunk of the responses.
func proxyTo(path string, delay time.Duration) server {
	return rawServer(func(c net.Conn) {
		defer c.Close()
		upstream, err := net.Dial("unix", path)
		if err != nil {
			return
		}
		go func() {
			defer upstream.Close()
			_, _ = io.Copy(upstream, c)
		}()
		_, _ = io.Copy(delayedWriter{c, delay}, upstream)
	})
}

type delayedWriter struct {
	io.Writer
	delay time.Duration
}

func (w delayedWriter) Write(p []byte) (int, error) {
	time.Sleep(w.delay)
	return w.Writer.Write(p)
}

func discardInput(c net.Conn) { _, _ = io.Copy(io.Discard, c) }
