package netns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Host is a network namespace with one device besides loopback.
type Host struct {
	// Address is the host's IP address.
	Address string

	zone      string
	near, far atomic.Int64 // bytes that it got
	namespace *os.File
	device    *os.File
}

// headerBytes is the length of a virtio_net_hdr, which says what is left to do for a packet: the kernel hands over up to
// 64 KiB at a time, as to a network card, so that carrying them costs little.
const headerBytes = 10

// Supported reports whether this process can make hosts.
func Supported() bool {
	n := New(0)
	defer n.Close()
	_, err := n.Add("")
	return err == nil
}

// zoneBits is the length of the addresses' prefix that a zone's hosts have in common.
const zoneBits = 27

// Add makes a host in a zone. One without a zone is next to all others.
func (n *Network) Add(zone string) (*Host, error) {
	if !slices.Contains(n.zones, zone) {
		n.zones = append(n.zones, zone)
	}
	const each = 1 << (32 - zoneBits)
	first := slices.Index(n.zones, zone) * each
	for last := first + 1; last < min(first+each, len(n.hosts))-1; last++ {
		if n.hosts[last].Load() != nil {
			continue
		}
		h := &Host{Address: fmt.Sprintf("10.0.0.%d", last), zone: zone}
		if err := apart(h.create); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnsupported, err)
		}
		n.hosts[last].Store(h)
		go h.run(n)
		return h, nil
	}
	return nil, fmt.Errorf("no address left in zone %q of the network", zone)
}

// Subnet has the addresses of all hosts in the host's zone, and no others, such as 10.0.0.32/27.
func (h *Host) Subnet() string {
	return netip.PrefixFrom(netip.MustParseAddr(h.Address), zoneBits).Masked().String()
}

// Received is how many bytes the host got from its own zone, and from others.
func (h *Host) Received() (near, far int64) { return h.near.Load(), h.far.Load() }

// apart calls f on a thread of its own, which ends afterwards: it may have moved.
func apart(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

func (h *Host) create() (err error) {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return err
	}
	if h.namespace, err = os.Open("/proc/thread-self/ns/net"); err != nil {
		return err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("/dev/net/tun: %w", err)
	}
	const device = "zone0"
	request, err := unix.NewIfreq(device)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return fmt.Errorf("make %s: %w", device, err)
	}
	if err := unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4); err != nil {
		return fmt.Errorf("offload of %s: %w", device, err)
	}
	h.device = os.NewFile(uintptr(fd), device)
	if err := up("lo", ""); err != nil {
		return err
	}
	return up(device, h.Address)
}

// up gives a device its address, in a network of 256, and switches it on.
func up(device, address string) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	set := func(what uint, change func(*unix.Ifreq) error) {
		request, err2 := unix.NewIfreq(device)
		if err2 == nil {
			err2 = change(request)
		}
		if err2 == nil {
			err2 = unix.IoctlIfreq(fd, what, request)
		}
		err = errors.Join(err, err2)
	}
	if address != "" {
		set(unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr(net.ParseIP(address).To4()) })
		set(unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error { return r.SetInet4Addr([]byte{255, 255, 255, 0}) })
	}
	set(unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error { r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING); return nil })
	if err != nil {
		return fmt.Errorf("switch %s on: %w", device, err)
	}
	return nil
}

// run carries what the host sends, until it is closed.
func (h *Host) run(n *Network) {
	p := make([]byte, headerBytes+1<<16)
	for {
		length, err := h.device.Read(p)
		if err != nil {
			return
		}
		n.carry(h, p[:length])
	}
}

// deliver hands a packet to the host's kernel. One that it does not take is lost, as on any network.
func (h *Host) deliver(p []byte) { _, _ = h.device.Write(p) }

func (h *Host) close() {
	_ = h.device.Close()
	_ = h.namespace.Close()
}

// Enter moves the calling thread to the host. It must be locked to its goroutine, and must not be unlocked again.
func (h *Host) Enter() error {
	if err := unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter host %s: %w", h.Address, err)
	}
	return nil
}

// Dial connects from the host to an IP address and port, as net.Dialer does.
func (h *Host) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = apart(func() error {
		if err := h.Enter(); err != nil {
			return err
		}
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// Listen listens on a port of the host; 0 is any that is free.
func (h *Host) Listen(port int) (l net.Listener, err error) {
	err = apart(func() error {
		if err := h.Enter(); err != nil {
			return err
		}
		l, err = net.Listen("tcp4", net.JoinHostPort(h.Address, fmt.Sprint(port)))
		return err
	})
	return l, err
}

// wireBytes is how many bytes a packet has when the network card has cut it into pieces, each with its own IP and TCP
// header.
func wireBytes(p []byte) int64 {
	const segments, size, transport, dataOffset = 1, 4, 6, 12
	ip := p[headerBytes:]
	total := len(ip)
	if p[segments] != 0 {
		tcp := int(binary.NativeEndian.Uint16(p[transport:]))
		header := tcp + int(ip[tcp+dataOffset]>>4)*4
		most := int(binary.NativeEndian.Uint16(p[size:]))
		total += ((total-header+most-1)/most - 1) * header
	}
	return int64(total)
}

// sleep is as precise as the kernel's timers. Those of Go's runtime wait for whole milliseconds.
func sleep(d time.Duration) {
	if d > 0 {
		t := unix.NsecToTimespec(d.Nanoseconds())
		for unix.Nanosleep(&t, &t) == unix.EINTR { // by a signal of Go's runtime
		}
	}
}
