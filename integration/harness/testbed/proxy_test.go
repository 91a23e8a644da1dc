package testbed

import (
	"bufio"
	"io"
	"net"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// echo returns a connection through p to a server in the second zone that sends back what it gets.
func echo(t *testing.T, p *proxies) *net.TCPConn {
	const port = "127.0.2.1:0"
	echo, err := net.Listen("tcp", port)
	if err != nil {
		t.Skip(err) // Not every system has all of 127.0.0.0/8.
	}
	t.Cleanup(func() { echo.Close() })
	go func() {
		c, err := echo.Accept()
		if err == nil {
			_, _ = io.Copy(c, c)
		}
	}()
	t.Cleanup(p.close)
	at := echo.Addr().(*net.TCPAddr).Port
	if err := p.add(kafka.Place{Host: "127.0.2.1", Via: "127.0.2.2"}, at); err != nil {
		t.Fatal(err)
	}
	c, err := net.DialTCP("tcp", nil, &net.TCPAddr{IP: net.IPv4(127, 0, 2, 2), Port: at})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// The first request of a broker that logs in is short.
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

// A cut way holds what is sent, in its direction only, and lets it pass once it is mended.
func TestCut(t *testing.T) {
	var p proxies
	c := echo(t, &p)
	// The first request says that it comes from broker 3, in the third zone.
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
	const soon, late = 100 * time.Millisecond, 10 * time.Second
	send()
	if err := exchange(late); err != nil {
		t.Fatal(err)
	}
	p.cut(way{1, 2})
	send()
	if err := exchange(late); err != nil {
		t.Errorf("after a cut between other zones: %v", err)
	}
	for _, w := range []way{{3, 2}, {2, 3}} {
		p.cut(w)
		send()
		if exchange(soon) == nil {
			t.Errorf("bytes pass although %v is cut", w)
		}
		p.mend()
		if err := exchange(late); err != nil {
			t.Errorf("after %v was mended: %v", w, err)
		}
	}
	if p.crossed.Load()+p.relayed.Load() == 0 {
		t.Error("nothing counts as going from zone to zone")
	}
}
