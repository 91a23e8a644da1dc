package relay

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/peerauth"
)

// clusterMetadata is an immutable snapshot of the agent's state. It is nil while no agent is connected.
type clusterMetadata struct {
	self    *walbridgev1.BrokerEndpoint
	enabled bool
	// credentials is unusable if credentialsErr is set.
	credentials    *peerauth.Credentials
	credentialsErr error
	// listenerIP and listenerPort are where the broker's inter-broker listener is bound. A wildcard is empty.
	listenerIP   string
	listenerPort int32
	protocol     string // the inter-broker security protocol
	brokers      map[int32]*walbridgev1.BrokerEndpoint
	// fallbacks holds the cause of each active cooldown, by leader.
	fallbacks        map[int32]string
	routingConfig    *walbridgev1.RoutingConfig
	connectionLimits *walbridgev1.ConnectionLimits
}

// newClusterMetadata applies a request. previous is the result of the session's previous request, or nil.
func newClusterMetadata(r *walbridgev1.SessionRequest, previous *clusterMetadata) *clusterMetadata {
	md := &clusterMetadata{
		enabled: r.GetEnabled(), protocol: r.GetSecurityProtocol(),
		listenerIP: r.GetListenerIp(), listenerPort: r.GetListenerPort(),
		brokers: map[int32]*walbridgev1.BrokerEndpoint{}, fallbacks: r.GetFallbacks(),
		routingConfig: r.GetRoutingConfig(), connectionLimits: r.GetConnectionLimits(),
	}
	if previous != nil && previous.protocol == md.protocol && r.GetCredentials() == nil {
		md.credentials, md.credentialsErr = previous.credentials, previous.credentialsErr
	} else {
		md.credentials, md.credentialsErr = peerauth.NewCredentials(md.protocol, r.GetClusterId(), r.GetCredentials())
		md.credentialsErr = health.Authentication.Wrap(md.credentialsErr)
	}
	for _, b := range r.GetBrokers() {
		md.brokers[b.GetBrokerId()] = b
	}
	md.self = md.brokers[r.GetBrokerId()]
	return md
}

// host returns a broker's advertised host, or "" if it is unknown.
func (md *clusterMetadata) host(broker int32) string {
	if md == nil {
		return ""
	}
	return md.brokers[broker].GetHost()
}

// sharedHostHint describes another broker that advertises the same host, or returns "". Only one of their daemons can
// have the relay port.
func (md *clusterMetadata) sharedHostHint(broker int32) string {
	for _, id := range slices.Sorted(maps.Keys(md.brokers)) {
		if id != broker && md.host(id) == md.host(broker) {
			return fmt.Sprintf(" (broker %d advertises the same host, which is not supported)", id)
		}
	}
	return ""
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
	errNoAgent       = health.NoAgent.Errorf("the broker's agent is not connected")
	errDisabled      = health.Disabled.Errorf("walbridge.relay.enable is false")
	errFenced        = health.Fenced.Errorf("the broker is fenced")
	errNoRack        = health.NoRack.Errorf("broker.rack is not set on both brokers")
	errSameRack      = errors.New("both brokers are in the same rack")
	errUnknownBroker = errors.New("the broker is not in the cluster metadata")
	errStopping      = health.PeerUnreachable.Errorf("the daemon is stopping")
	errNotConnected  = errors.New("waiting for the first heartbeat response")
)

// checkReady returns nil if the broker's endpoint, security protocol and credentials are known.
func (md *clusterMetadata) checkReady() error {
	if md == nil || md.self == nil {
		return errNoAgent
	}
	return md.credentialsErr
}

// checkLeader returns nil if the configuration allows relayed fetches from the leader.
func (md *clusterMetadata) checkLeader(leader int32) error {
	switch {
	case md == nil:
		return errNoAgent
	case !md.enabled:
		return errDisabled
	case md.brokers[leader].GetFenced():
		return errFenced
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
	case b.GetRack() == "" || md.self.GetRack() == "":
		return errNoRack
	case md.isSameRack(other):
		return errSameRack
	}
	return md.credentialsErr
}

// isSameRack reports whether the traffic with the other broker is known to stay in one AZ.
func (md *clusterMetadata) isSameRack(other int32) bool {
	return md.self.GetRack() != "" && md.brokers[other].GetRack() == md.self.GetRack()
}
