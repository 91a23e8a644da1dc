package relay

import (
	"errors"
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// clusterMetadata is an immutable snapshot of the agent's state. It is nil while no agent is connected.
type view struct {
	me      *walbridgev1.BrokerEndpoint
	enabled bool
	// hasCertificate reports whether this daemon is configured for TLS.
	certificates bool
	protocol     string // between brokers
	brokers      map[int32]*walbridgev1.BrokerEndpoint
	// fallbacks holds the cause of each active cooldown, by leader.
	fallbacks     map[int32]string
	routingConfig *walbridgev1.RoutingConfig
}

func newView(r *walbridgev1.SessionRequest, certificates bool) *view {
	v := &view{
		enabled: r.GetEnabled(), protocol: r.GetSecurityProtocol(), certificates: certificates,
		brokers: map[int32]*walbridgev1.BrokerEndpoint{}, fallbacks: r.GetFallbacks(), routingConfig: r.GetRoutingConfig(),
	}
	for _, b := range r.GetBrokers() {
		v.brokers[b.GetBrokerId()] = b
	}
	v.me = v.brokers[r.GetBrokerId()]
	return v
}

// usesTLS reports whether the inter-broker listener uses TLS.
func (v *view) tls() bool { return strings.HasSuffix(v.protocol, "SSL") }

// host returns a broker's advertised host, or "" if it is unknown.
func (v *view) host(broker int32) string {
	if v == nil {
		return ""
	}
	return v.brokers[broker].GetHost()
}

// fallback returns the cause of the agent's cooldown for a leader, or "" if there is none.
func (v *view) fallback(leader int32) string {
	if v.relayable(leader) != nil {
		return ""
	}
	return v.fallbacks[leader]
}

// Reasons for direct fetches, as shown in the status.
var (
	errNoAgent   = errors.New("the broker's agent has not reported")
	errOff       = errors.New("walbridge.relay.enable is false")
	errTLS       = errors.New("brokers talk TLS to each other, and the daemon has no certificate: tls.certificate is not set")
	errNoRack    = errors.New("broker.rack is not set on both brokers")
	errSameRack  = errors.New("both brokers are in the same rack")
	errUnknown   = errors.New("the cluster has no such broker")
	errStopping  = errors.New("the daemon is stopping")
	errUnplugged = errors.New("no beat was answered yet")
)

// checkLeader returns nil if the configuration allows relayed fetches from the leader.
func (v *view) relayable(leader int32) error {
	switch {
	case v == nil:
		return errNoAgent
	case !v.enabled:
		return errOff
	}
	return v.connected(leader)
}

// checkPeer returns nil if the configuration allows relayed fetches between this broker and the other one.
func (v *view) connected(other int32) error {
	if v == nil || v.me == nil {
		return errNoAgent
	}
	b := v.brokers[other]
	switch {
	case b == nil || other == v.me.GetBrokerId():
		return errUnknown
	case v.tls() && !v.certificates:
		return errTLS
	case b.GetRack() == "" || v.me.GetRack() == "":
		return errNoRack
	case b.GetRack() == v.me.GetRack():
		return errSameRack
	}
	return nil
}
