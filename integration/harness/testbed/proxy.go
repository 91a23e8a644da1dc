package testbed

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/netns"
)

// nat holds the two hosts of Config.NAT. All brokers advertise the first, and their connections to each other come from
// the second.
type nat struct{ advertised, source *netns.Host }

func newNAT(network *netns.Network) (*nat, error) {
	advertised, err := network.Add("")
	if err != nil {
		return nil, err
	}
	source, err := network.Add("")
	if err != nil {
		return nil, err
	}
	return &nat{advertised: advertised, source: source}, nil
}

// proxies forwards and counts the traffic between brokers.
type proxies struct {
	bytes atomic.Int64
	// nat is nil if the proxies listen and connect on loopback.
	nat *nat
	// close ends ctx, which closes all listeners and connections.
	ctx   context.Context
	close context.CancelFunc

	mu   sync.Mutex
	cuts map[link]chan struct{} // closed when the link is healed
}

func newProxies() *proxies {
	p := &proxies{cuts: map[link]chan struct{}{}}
	p.ctx, p.close = context.WithCancel(context.Background())
	return p
}

// own closes c when the proxies are closed, or when release is called.
func (p *proxies) own(c io.Closer) (release func()) {
	ctx, release := context.WithCancel(p.ctx)
	context.AfterFunc(ctx, func() { _ = c.Close() })
	return release
}

// link is one direction between two zones, each identified by the third octet of its address.
type link struct{ from, to byte }

func (l link) reverse() link { return link{l.to, l.from} }

// add forwards a port from the ProxyHost to the Host.
func (p *proxies) add(network kafka.Network, port int) error {
	l, err := p.listen(network.ProxyHost, port)
	if err != nil {
		return fmt.Errorf("proxy for %s: %w", network.Host, err)
	}
	go func() {
		defer p.own(l)()
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go p.serve(conn.(*net.TCPConn), network.Host, port)
		}
	}()
	return nil
}

func (p *proxies) listen(host string, port int) (net.Listener, error) {
	if p.nat != nil {
		return p.nat.advertised.Listen(port)
	}
	return net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
}

func (p *proxies) dial(host string, port int) (net.Conn, error) {
	address := net.JoinHostPort(host, strconv.Itoa(port))
	if p.nat != nil {
		return p.nat.source.Dial(p.ctx, "tcp", address)
	}
	return new(net.Dialer).DialContext(p.ctx, "tcp", address)
}

// serve proxies one connection. Its broker is identified by its client ID.
func (p *proxies) serve(client *net.TCPConn, host string, port int) {
	defer p.own(client)()
	counter := &p.bytes
	from := bufio.NewReaderSize(client, 64<<10)
	outbound := link{from: peekBrokerID(from), to: net.ParseIP(host).To4()[2]}
	if outbound.from == outbound.to {
		counter = new(atomic.Int64) // Not cross-AZ.
	}
	p.await(outbound) // The TCP handshake needs both directions.
	p.await(outbound.reverse())
	conn, err := p.dial(host, port)
	if err != nil {
		return
	}
	server := conn.(*net.TCPConn)
	defer p.own(server)()
	var group sync.WaitGroup
	group.Go(func() { p.forward(outbound, server, client, from, counter) })
	group.Go(func() { p.forward(outbound.reverse(), client, server, server, counter) })
	group.Wait()
}

var brokerClientID = regexp.MustCompile(`^broker-(\d+)-`)

// peekBrokerID returns the broker ID in the first request's client ID. It returns 0 if there is none, as at the start
// of a SASL handshake.
func peekBrokerID(requests *bufio.Reader) byte {
	const header = 4 + 2 + 2 + 4 + 2
	if _, err := requests.Peek(1); err != nil {
		return 0
	}
	b, _ := requests.Peek(requests.Buffered())
	if id := brokerClientID.FindSubmatch(b[min(header, len(b)):]); id != nil {
		n, _ := strconv.Atoi(string(id[1])) // The pattern matches only digits.
		return byte(n)
	}
	return 0
}

// forward copies one direction of a connection and propagates EOF. It reads the source connection through the reader
// in. An error closes both sides.
func (p *proxies) forward(w link, to, from *net.TCPConn, in io.Reader, counter *atomic.Int64) {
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

// cut blocks the link until heal. Data is delayed rather than lost, as with TCP retransmission.
func (p *proxies) cut(w link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cuts[w] == nil {
		p.cuts[w] = make(chan struct{})
	}
}

func (p *proxies) heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for w, healed := range p.cuts {
		close(healed)
		delete(p.cuts, w)
	}
}

// await blocks while the link is cut.
func (p *proxies) await(w link) {
	p.mu.Lock()
	healed := p.cuts[w]
	p.mu.Unlock()
	if healed != nil {
		select {
		case <-healed:
		case <-p.ctx.Done():
		}
	}
}
