//go:build !linux

package s3

import (
	"context"
	"net/netip"
)

// probeHop is a hopProbe that finds no router, because the probe is implemented only for Linux.
func probeHop(context.Context, netip.Addr, int) netip.Addr { return netip.Addr{} }
