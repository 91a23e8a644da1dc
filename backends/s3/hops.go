package s3

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"time"
)

// The hop probe looks for a NAT gateway without any permission, like a TCP traceroute. Published traces through a gateway
// endpoint show no routers, whereas a NAT gateway should appear with its private address. That is unproven on AWS, so the
// result is only a hint for the operator (ADR 38).

const (
	// maxHops is the number of routers that the probe looks for. A NAT gateway is at most the third, even from a pod.
	maxHops = 3
	// hopTimeout limits the wait for one router's response.
	hopTimeout = 200 * time.Millisecond
)

// hopProbe returns the router at which a packet to the address expires after ttl hops, or the zero address.
type hopProbe func(ctx context.Context, to netip.Addr, ttl int) netip.Addr

// describePrivateHop returns a warning if a router with a private address is on the way to the bucket, or else "".
func describePrivateHop(ctx context.Context, probe hopProbe, bucket netip.Addr) string {
	firstTTL := 1
	if os.Getenv("KUBERNETES_SERVICE_HOST") != "" {
		firstTTL = 2 // A pod's first router is its node.
	}
	for ttl := firstTTL; ttl <= maxHops; ttl++ {
		router := probe(ctx, bucket, ttl)
		if router.IsPrivate() {
			return fmt.Sprintf("requests pass the router %s, which may be a NAT gateway", router)
		}
	}
	return ""
}
