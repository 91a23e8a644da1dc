package relay

import (
	"errors"
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// clusterMetadata is an immutable snapshot of the agent's state. It is nil while no agent is connected.
type clusterMetadata struct {
	self    *walbridgev1.BrokerEndpoint
	enabled bool
	// hasCertificate reports whether this daemon is configured for TLS.
	hasCertificate bool
	protocol       string // the inter-broker security protocol
	brokers        map[int32]*walbridgev1.BrokerEndpoint
	// fallbacks holds the cause of each active cooldown, by leader.
	fallbacks     map[int32]string
	routingConfig *walbridgev1.RoutingConfig
}

func newClusterMetadata(r *walbridgev1.SessionRequest, hasCertificate bool) *clusterMetadata {
	md := &clusterMetadata{
		enabled: r.GetEnabled(), protocol: r.GetSecurityProtocol(), hasCertificate: hasCertificate,
		brokers: map[int32]*walbridgev1.BrokerEndpoint{}, fallbacks: r.GetFallbacks(),
		routingConfig: r.GetRoutingConfig(),
	}
	for _, b := range r.GetBrokers() {
		md.brokers[b.GetBrokerId()] = b
	}
	md.self = md.brokers[r.GetBrokerId()]
	return md
}

// usesTLS reports whether the inter-broker listener uses TLS.
func (md *clusterMetadata) usesTLS() bool { return strings.HasSuffix(md.protocol, "SSL") }

// host returns a broker's advertised host, or "" if it is unknown.
func (md *clusterMetadata) host(broker int32) string {
	if md == nil {
		return ""
	}
	return md.brokers[broker].GetHost()
}

// fallback returns the cause of the agent's cooldown for a leader, or "" if there is none.
func (md *clusterMetadata) fallback(leader int32) string {
	if md.checkLeader(leader) != nil {
		return ""
	}
	return md.fallbacks[leader]
}

// Reasons for direct fetches, as shown in the status.
var (
	errNoAgent       = errors.New("the broker's agent is not connected")
	errDisabled      = errors.New("walbridge.relay.enable is false")
	errNoCertificate = errors.New("the inter-broker listener uses TLS, but tls.certificate is not set")
	errNoRack        = errors.New("broker.rack is not set on both brokers")
	errSameRack      = errors.New("both brokers are in the same rack")
	errUnknownBroker = errors.New("the broker is not in the cluster metadata")
	errStopping      = errors.New("the daemon is stopping")
	errNotConnected  = errors.New("waiting for the first heartbeat response")
)

// checkLeader returns nil if the configuration allows relayed fetches from the leader.
func (md *clusterMetadata) checkLeader(leader int32) error {
	switch {
	case md == nil:
		return errNoAgent
	case !md.enabled:
		return errDisabled
	}
	return md.checkPeer(leader)
}

// checkPeer returns nil if the configuration allows relayed fetches between this broker and the other one.
func (md *clusterMetadata) checkPeer(other int32) error {
	if md == nil || md.self == nil {
		return errNoAgent
	}
	b := md.brokers[other]
	switch {
	case b == nil || other == md.self.GetBrokerId():
		return errUnknownBroker
	case md.usesTLS() && !md.hasCertificate:
		return errNoCertificate
	case b.GetRack() == "" || md.self.GetRack() == "":
		return errNoRack
	case b.GetRack() == md.self.GetRack():
		return errSameRack
	}
	return nil
}
