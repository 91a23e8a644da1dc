// Package netns makes hosts on this machine, each in a network namespace of its own. This process carries their
// packets, and delays and counts those that go from one zone to another. It takes root, and Linux. Nothing is left
// behind, however the process ends, and no packet can leave the machine.
package netns

import (
	"errors"
	"sync/atomic"
	"time"
)

// ErrUnsupported is returned if this process cannot make hosts.
var ErrUnsupported = errors.New("network namespaces take root on Linux")

// Network joins hosts. All methods are safe for concurrent use, but for Add.
type Network struct {
	delay   time.Duration
	crossed atomic.Int64
	hosts   [256]atomic.Pointer[Host] // by the last byte of their addresses
	zones   []string
	late    chan packet
	done    chan struct{}
}

// packet is one that is on its way to another zone.
type packet struct {
	bytes []byte
	to    *Host
	due   time.Time
}

// mostLate is how many packets are on their way to other zones at most; a switch drops what it has no room for.
const mostLate = 4096

// New makes a network without hosts. A packet from one zone to another takes the delay, one way.
func New(delay time.Duration) *Network {
	n := &Network{delay: delay, late: make(chan packet, mostLate), done: make(chan struct{})}
	go n.deliver()
	return n
}

// CrossAZBytes is how many bytes have gone from one zone to another, IP headers included.
func (n *Network) CrossAZBytes() int64 { return n.crossed.Load() }

// Close ends the network. Processes in it go on without one.
func (n *Network) Close() {
	for i := range n.hosts {
		if h := n.hosts[i].Swap(nil); h != nil {
			h.close()
		}
	}
	close(n.done)
}

// carry takes a packet, which begins with the header of its device, to the host that it is for.
func (n *Network) carry(from *Host, p []byte) {
	ip := p[headerBytes:]
	const version4, destination, shortest = 4, 16, 20
	if len(ip) < shortest || ip[0]>>4 != version4 {
		return // The kernel greets its IPv6 neighbours.
	}
	to := n.hosts[ip[destination+3]].Load()
	switch {
	case to == nil:
	case from.zone == "" || to.zone == "" || from.zone == to.zone:
		to.near.Add(wireBytes(p))
		to.deliver(p)
	default:
		bytes := wireBytes(p)
		n.crossed.Add(bytes)
		to.far.Add(bytes)
		select {
		case n.late <- packet{append([]byte(nil), p...), to, time.Now().Add(n.delay)}:
		default:
		}
	}
}

// deliver delivers packets when they are due. All take the same time, so they are due in order.
func (n *Network) deliver() {
	for {
		select {
		case p := <-n.late:
			sleep(time.Until(p.due))
			p.to.deliver(p.bytes)
		case <-n.done:
			return
		}
	}
}
