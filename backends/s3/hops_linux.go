package s3

import (
	"context"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// probeHop is a hopProbe for an IPv4 address. It starts a TCP handshake with a limited TTL, and reads the sender of the ICMP
// response from the socket's error queue; see IP_RECVERR in ip(7). It needs Linux 5.8, and no privileges.
func probeHop(ctx context.Context, to netip.Addr, ttl int) netip.Addr {
	const httpsPort = 443
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return netip.Addr{}
	}
	defer unix.Close(fd)
	// After any failure below, the error queue is empty.
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TTL, ttl)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_RECVERR, 1)
	_ = unix.Connect(fd, &unix.SockaddrInet4{Port: httpsPort, Addr: to.As4()})
	awaitHandshake(ctx, fd)

	const bufferBytes = 128
	control := make([]byte, bufferBytes)
	_, controlBytes, _, _, err := unix.Recvmsg(fd, make([]byte, bufferBytes), control, unix.MSG_ERRQUEUE)
	if err != nil {
		return netip.Addr{}
	}
	messages, err := unix.ParseSocketControlMessage(control[:controlBytes])
	if err != nil || len(messages) == 0 {
		return netip.Addr{}
	}
	return parseTimeExceeded(messages[0].Data)
}

// awaitHandshake returns when the socket has connected or failed, when ctx is done, or after hopTimeout.
func awaitHandshake(ctx context.Context, fd int) {
	const pollMillis = 20 // A signal can end a call earlier.
	deadline := time.Now().Add(hopTimeout)
	for ctx.Err() == nil && time.Now().Before(deadline) {
		ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, pollMillis)
		if ready > 0 {
			return
		}
	}
}

// parseTimeExceeded returns the sender of an ICMP Time Exceeded message, or the zero address for any other error. The data
// is a struct sock_extended_err of 16 bytes, followed by the sender's struct sockaddr_in.
func parseTimeExceeded(data []byte) netip.Addr {
	const (
		originOffset   = 4
		icmpTypeOffset = 5
		addressOffset  = 16 + 4 // The address follows the sockaddr_in's family and port.
		addressEnd     = addressOffset + 4
		timeExceeded   = 11
	)
	if len(data) < addressEnd || data[originOffset] != unix.SO_EE_ORIGIN_ICMP || data[icmpTypeOffset] != timeExceeded {
		return netip.Addr{}
	}
	return netip.AddrFrom4([4]byte(data[addressOffset:addressEnd]))
}
