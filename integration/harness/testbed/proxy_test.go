package testbed

import (
	"bufio"
	"io"
	"net"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// echo returns a connection through p to an echo server in zone 2.
func echo(t *testing.T, p *proxies) *net.TCPConn {
	const port = "127.0.2.1:0"
	echo, err := net.Listen("tcp", port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { echo.Close() })
	go func() {
		c, acceptErr := echo.Accept()
		if acceptErr == nil {
			_, _ = io.Copy(c, c)
		}
	}()
	t.Cleanup(p.close)
	at := echo.Addr().(*net.TCPAddr).Port
	if err := p.add(kafka.Network{Host: "127.0.2.1", ProxyHost: "127.0.2.2"}, at); err != nil {
		t.Fatal(err)
	}
	c, err := net.DialTCP("tcp", nil, &net.TCPAddr{IP: net.IPv4(127, 0, 2, 2), Port: at})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// The first request of a SASL handshake has no client ID.
func TestShortRequest(t *testing.T) {
	c := echo(t, new(proxies))
	request := []byte("\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x00\xff\xff")
	if _, err := c.Write(request); err != nil {
		t.Fatal(err)
	}
	_ = c.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.ReadFull(c, make([]byte, len(request))); err != nil {
		t.Fatal(err)
	}
}

// A cut delays the traffic of one link until it is healed.
func TestCut(t *testing.T) {
	var p proxies
	c := echo(t, &p)
	// The client ID identifies broker 3, in zone 3.
	in := bufio.NewReader(c)
	request := "\x00\x00\x00\x18\x00\x01\x00\x0f\x00\x00\x00\x00\x00\x12broker-3-fetcher-0\n"
	exchange := func(limit time.Duration) error {
		_ = c.SetReadDeadline(time.Now().Add(limit))
		_, err := in.ReadString('\n')
		return err
	}
	send := func() {
		if _, err := io.WriteString(c, request); err != nil {
			t.Fatal(err)
		}
	}
	const shortTimeout, longTimeout = 100 * time.Millisecond, 10 * time.Second
	send()
	if err := exchange(longTimeout); err != nil {
		t.Fatal(err)
	}
	p.cut(link{1, 2})
	send()
	if err := exchange(longTimeout); err != nil {
		t.Errorf("after a cut between other zones: %v", err)
	}
	for _, w := range []link{{3, 2}, {2, 3}} {
		p.cut(w)
		send()
		if exchange(shortTimeout) == nil {
			t.Errorf("the proxy forwarded bytes although %v is cut", w)
		}
		p.heal()
		if err := exchange(longTimeout); err != nil {
			t.Errorf("after %v was healed: %v", w, err)
		}
	}
	if p.brokerBytes.Load()+p.daemonBytes.Load() == 0 {
		t.Error("no cross-AZ bytes were counted")
	}
}
