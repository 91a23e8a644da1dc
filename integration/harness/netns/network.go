// Package netns simulates a multi-AZ network with one network namespace per host. This process routes the packets, and
// delays and counts those that cross zones. It requires root on Linux. The namespaces need no cleanup and have no route
// off the machine.
package netns

import (
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"
)

// HardenedTmp is a read-only, noexec directory after [EnterPrivateRun].
const HardenedTmp = "/run/tmp"

// ErrUnsupported is returned if this process cannot create network namespaces.
var ErrUnsupported = errors.New("network namespaces require root on Linux")

// Network connects hosts. All methods except Add are safe for concurrent use.
type Network struct {
	// MTU applies to hosts that are added later, in bytes. Default: 1,500.
	MTU int

	delay   time.Duration
	crossed atomic.Int64
	hosts   [256]atomic.Pointer[Host] // by the last byte of their addresses
	blocked atomic.Pointer[flow]
	zones   []string
	delayed chan packet
	done    chan struct{}
}

// flow is the TCP traffic from a host to a port of another host.
type flow struct {
	from, to *Host
	port     int
}

// packet is a cross-AZ packet in flight.
type packet struct {
	bytes []byte
	to    *Host
	due   time.Time
}

// maxDelayed limits the cross-AZ packets in flight. Excess packets are dropped.
const maxDelayed = 4096

// New returns an empty network with the given one-way cross-AZ latency.
func New(delay time.Duration) *Network {
	n := &Network{delay: delay, delayed: make(chan packet, maxDelayed), done: make(chan struct{})}
	go n.deliver()
	return n
}

// CrossAZBytes returns the total cross-AZ traffic, including IP headers.
func (n *Network) CrossAZBytes() int64 { return n.crossed.Load() }

// Block drops the packets from a host to a TCP port of another host, until [Network.Unblock] or the next Block.
func (n *Network) Block(from, to *Host, port int) { n.blocked.Store(&flow{from, to, port}) }

// Unblock ends a [Network.Block].
func (n *Network) Unblock() { n.blocked.Store(nil) }

func (n *Network) isBlocked(from, to *Host, ip []byte) bool {
	blocked := n.blocked.Load()
	if blocked == nil || blocked.from != from || blocked.to != to {
		return false
	}
	const protocol, tcp = 9, 6
	ports := ip[min(len(ip), int(ip[0]&0xf)*4):]
	return ip[protocol] == tcp && len(ports) >= 4 && int(binary.BigEndian.Uint16(ports[2:])) == blocked.port
}

// Close disconnects all hosts. It does not stop their processes.
func (n *Network) Close() {
	for i := range n.hosts {
		if h := n.hosts[i].Swap(nil); h != nil {
			h.close()
		}
	}
	close(n.done)
}

// route forwards a packet, which starts with a virtio_net_hdr, to its destination.
func (n *Network) route(from *Host, p []byte) {
	ip := p[headerBytes:]
	const version4, destination, minHeader = 4, 16, 20
	if len(ip) < minHeader || ip[0]>>4 != version4 {
		return // IPv6 neighbor discovery.
	}
	to := n.hosts[ip[destination+3]].Load()
	switch {
	case to == nil || n.isBlocked(from, to, ip):
	case from.zone == "" || to.zone == "" || from.zone == to.zone:
		to.local.Add(wireBytes(p))
		to.deliver(p)
	default:
		bytes := wireBytes(p)
		n.crossed.Add(bytes)
		to.remote.Add(bytes)
		from.sent.Add(bytes)
		select {
		case n.delayed <- packet{append([]byte(nil), p...), to, time.Now().Add(n.delay)}:
		default:
		}
	}
}

// deliver delivers delayed packets. The delay is constant, so they are due in order.
func (n *Network) deliver() {
	for {
		select {
		case p := <-n.delayed:
			sleep(time.Until(p.due))
			p.to.deliver(p.bytes)
		case <-n.done:
			return
		}
	}
}
