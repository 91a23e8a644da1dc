//go:build !linux

package netns

import (
	"context"
	"net"
	"sync/atomic"
	"time"
)

// Host is a stub: network namespaces require Linux.
type Host struct {
	Address, zone       string
	local, remote, sent atomic.Int64
}

const headerBytes = 0

// Supported reports false.
func Supported() bool { return false }

// EnterPrivateRun fails.
func EnterPrivateRun(string) error { return ErrUnsupported }

// Open fails.
func Open(string, string) (*Host, error) { return nil, ErrUnsupported }

// Add fails.
func (n *Network) Add(string) (*Host, error) { return nil, ErrUnsupported }

func (h *Host) Enter() error                                           { return ErrUnsupported }
func (h *Host) Do(func() error) error                                  { return ErrUnsupported }
func (h *Host) Dial(context.Context, string, string) (net.Conn, error) { return nil, ErrUnsupported }
func (h *Host) Listen(int) (net.Listener, error)                       { return nil, ErrUnsupported }

func (h *Host) Subnet() string                  { return "" }
func (h *Host) Received() (local, remote int64) { return 0, 0 }
func (h *Host) CrossAZSent() int64              { return 0 }

func (h *Host) deliver([]byte) {}
func (h *Host) close()         {}
func wireBytes([]byte) int64   { return 0 }
func sleep(time.Duration)      {}
