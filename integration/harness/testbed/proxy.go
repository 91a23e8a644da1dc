package testbed

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// proxies lead to the zones of a testbed whose zones are loopback addresses, and count what goes through them from
// another zone. The zero value has none.
type proxies struct {
	crossed   atomic.Int64 // bytes between brokers
	relayed   atomic.Int64 // bytes between daemons
	listeners []net.Listener

	mu     sync.Mutex
	closed bool
	conns  map[net.Conn]bool
	cuts   map[way]chan struct{} // closed when the way is mended
}

// way is from one zone to another, by their numbers: the third part of their addresses.
type way struct{ from, to byte }

func (w way) back() way { return way{w.to, w.from} }

// add leads the port of the place's Via to the same port of its Host.
func (p *proxies) add(place kafka.Place, port int) error {
	l, err := net.Listen("tcp", net.JoinHostPort(place.Via, strconv.Itoa(port)))
	if err != nil {
		return fmt.Errorf("way to %s: %w", place.Host, err)
	}
	p.listeners = append(p.listeners, l)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go p.serve(conn.(*net.TCPConn), place.Host, port)
		}
	}()
	return nil
}

// serve carries a connection's bytes. A daemon's connection comes from its zone's address and goes on from the address
// that the other zones know its broker by; a broker's comes from that of all loopback connections.
func (p *proxies) serve(client *net.TCPConn, host string, port int) {
	defer client.Close()
	if !p.hold(client) {
		return
	}
	defer p.release(client)
	counter := &p.crossed
	dialer := net.Dialer{}
	from := bufio.NewReaderSize(client, 64<<10)
	source := client.RemoteAddr().(*net.TCPAddr).IP.To4()
	there := way{from: source[2], to: net.ParseIP(host).To4()[2]}
	if there.from != 0 {
		counter = &p.relayed
		dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(source[0], source[1], source[2], 2)}
	} else {
		there.from = brokerOf(from)
	}
	if there.from == there.to {
		counter = new(atomic.Int64) // It stays in its zone.
	}
	p.await(there) // A connection takes both directions.
	p.await(there.back())
	conn, err := dialer.Dial("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	if err != nil {
		return
	}
	server := conn.(*net.TCPConn)
	defer server.Close()
	if !p.hold(server) {
		return
	}
	defer p.release(server)
	var group sync.WaitGroup
	group.Go(func() { p.carry(there, server, client, from, counter) })
	group.Go(func() { p.carry(there.back(), client, server, server, counter) })
	group.Wait()
}

var brokersClient = regexp.MustCompile(`^broker-(\d+)-`)

// brokerOf returns the number of the broker that sends Kafka's requests, by the client id of the first, or 0. That of a broker
// which logs in has none, and is short.
func brokerOf(requests *bufio.Reader) byte {
	const header = 4 + 2 + 2 + 4 + 2
	if _, err := requests.Peek(1); err != nil {
		return 0
	}
	b, _ := requests.Peek(requests.Buffered())
	if id := brokersClient.FindSubmatch(b[min(header, len(b)):]); id != nil {
		n, _ := strconv.Atoi(string(id[1])) // It is a digit.
		return byte(n)
	}
	return 0
}

// carry copies what in yields of from until the end, and passes that on. An error ends both directions.
func (p *proxies) carry(w way, to, from *net.TCPConn, in io.Reader, counter *atomic.Int64) {
	buffer := make([]byte, 64<<10)
	for {
		n, err := in.Read(buffer)
		p.await(w)
		counter.Add(int64(n))
		if _, err2 := to.Write(buffer[:n]); err2 != nil {
			err = err2
		}
		if errors.Is(err, io.EOF) {
			_ = to.CloseWrite()
			return
		}
		if err != nil {
			_ = to.Close()
			_ = from.Close()
			return
		}
	}
}

// cut has nothing pass on the way until mend. What is sent meanwhile arrives then, as TCP has it.
func (p *proxies) cut(w way) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cuts == nil {
		p.cuts = map[way]chan struct{}{}
	}
	if p.cuts[w] == nil && !p.closed {
		p.cuts[w] = make(chan struct{})
	}
}

func (p *proxies) mend() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for w, mended := range p.cuts {
		close(mended)
		delete(p.cuts, w)
	}
}

// await returns when the way is not cut.
func (p *proxies) await(w way) {
	p.mu.Lock()
	mended := p.cuts[w]
	p.mu.Unlock()
	if mended != nil {
		<-mended
	}
}

func (p *proxies) hold(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	if p.conns == nil {
		p.conns = map[net.Conn]bool{}
	}
	for _, c := range conns {
		p.conns[c] = true
	}
	return true
}

func (p *proxies) release(conns ...net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range conns {
		delete(p.conns, c)
	}
}

func (p *proxies) close() {
	for _, l := range p.listeners {
		_ = l.Close()
	}
	p.mu.Lock()
	p.closed = true
	for c := range p.conns {
		_ = c.Close()
	}
	p.mu.Unlock()
	p.mend()
}
