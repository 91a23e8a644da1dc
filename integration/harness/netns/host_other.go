//go:build !linux

package netns

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// Host is a network namespace, which Linux has.
type Host struct {
	Address, zone string
	near, far     atomic.Int64
}

const headerBytes = 0

// Supported reports false.
func Supported() bool { return false }

// Add fails.
func (n *Network) Add(string) (*Host, error) { return nil, ErrUnsupported }

// Enter, Dial and Listen have no host to work on.
func (h *Host) Enter() error                                           { return ErrUnsupported }
func (h *Host) Dial(context.Context, string, string) (net.Conn, error) { return nil, ErrUnsupported }
func (h *Host) Listen(int) (net.Listener, error)                       { return nil, ErrUnsupported }

// Subnet and Received have nothing to report.
func (h *Host) Subnet() string              { return "" }
func (h *Host) Received() (near, far int64) { return 0, 0 }

func (h *Host) deliver([]byte) {}
func (h *Host) close()         {}
func wireBytes([]byte) int64   { return 0 }
func sleep(time.Duration)      {}
