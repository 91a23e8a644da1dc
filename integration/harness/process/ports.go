package process

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// reservations holds a UDP socket for each allocated TCP port until the process exits.
var reservations sync.Map

// FreePorts returns n TCP ports that are free on every address and below the ephemeral range. No other call, in this or
// another process, returns the same port, even while its server is down: each port is reserved by binding the UDP port
// of the same number.
func FreePorts(n int) ([]int, error) {
	const first, last, attempts = 20000, 31999, 1000
	var ports []int
	for range attempts {
		if len(ports) == n {
			return ports, nil
		}
		port := first + rand.IntN(last-first+1)
		address := ":" + strconv.Itoa(port)
		reservation, err := net.ListenPacket("udp4", address)
		if err != nil {
			continue
		}
		reservations.Store(port, reservation)
		listener, err := net.Listen("tcp4", address)
		if err != nil || listener.Close() != nil {
			continue
		}
		ports = append(ports, port)
	}
	return nil, fmt.Errorf("cannot find %d free ports in %d-%d", n, first, last)
}

// FreeAddress returns an address on the loopback interface with a free port.
func FreeAddress() (string, error) {
	ports, err := FreePorts(1)
	if err != nil {
		return "", err
	}
	return "127.0.0.1:" + strconv.Itoa(ports[0]), nil
}
