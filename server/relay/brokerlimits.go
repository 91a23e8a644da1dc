package relay

import (
	"cmp"
	"net"
	"net/netip"

	"github.com/walbridge/walbridge/server/relay/health"
)

// brokerReserve is the number of connections from the broker's own address that the relay leaves to the broker's
// transaction and share coordinators, its plugins and local tools.
const brokerReserve = 16

// brokerAddresses returns the source and destination address of a connection to the local broker, for a peer that has
// reached this host at local. The source is explicit, because the broker's per-IP limits depend on it.
func (r *Relay) brokerAddresses(md *clusterMetadata, local net.Addr) (source, destination *net.TCPAddr) {
	ip := net.ParseIP(md.listenerIP)
	if ip == nil {
		ip = local.(*net.TCPAddr).IP
	}
	source, _ = r.source.(*net.TCPAddr)
	port := cmp.Or(md.listenerPort, md.self.GetPort())
	return cmp.Or(source, &net.TCPAddr{IP: ip}), &net.TCPAddr{IP: ip, Port: int(port)}
}

// checkBrokerLimits returns an error that names the remedy unless the broker's connection limits have room for the
// relayed fetchers of all followers (ADR 28). local is as for brokerAddresses.
func (r *Relay) checkBrokerLimits(local net.Addr) error {
	md := r.metadata.Load()
	if md == nil || md.connectionLimits == nil {
		return nil
	}
	limits, followers := md.connectionLimits, 0
	for id := range md.brokers {
		if md.checkPeer(id) == nil {
			followers++
		}
	}
	// The planned number counts twice, because after a reconnect the broker keeps the old connection until its fetch
	// completes. The open connections exceed it if followers have a higher num.replica.fetchers than this broker.
	planned, open := followers*int(limits.GetReplicaFetchers()), int(r.brokerConns.Load())
	fetchers := max(planned, open)
	required, advised := max(2*planned, open)+brokerReserve, 2*fetchers+brokerReserve

	source, _ := r.brokerAddresses(md, local)
	ip, limit := source.AddrPort().Addr().Unmap(), int(limits.GetPerIp())
	for host, override := range limits.GetPerIpOverrides() {
		if addr, err := netip.ParseAddr(host); err == nil && addr.WithZone("") == ip {
			limit = int(override)
		}
	}
	if limit < required {
		return health.ConnectionLimit.Errorf("broker %d accepts %d connections from its own address, too few for %d "+
			"relayed fetchers: add %s:%d to max.connections.per.ip.overrides",
			r.opts.BrokerID, limit, fetchers, ip, advised)
	}
	const coordinators = 2 // Each other broker also connects for transaction markers and verification.
	direct := (len(md.brokers) - 1) * (int(limits.GetReplicaFetchers()) + coordinators)
	if limit = int(limits.GetTotal()); limit < required+direct {
		return health.ConnectionLimit.Errorf("broker %d accepts %d connections, too few for %d relayed fetchers: "+
			"raise max.connections to %d plus those of clients", r.opts.BrokerID, limit, fetchers, advised+direct)
	}
	return nil
}
