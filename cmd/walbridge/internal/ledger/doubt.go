package ledger

import (
	"github.com/walbridge/walbridge/cmd/walbridge/internal/library"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// observation is one entry of an account, with its change since the previous account.
type observation struct {
	*walbridgev1.TrafficEntry
	brokerZone string
	change     Counters
}

func (o observation) isActive() bool { return o.change != Counters{} }

// isPlacedByAddress reports whether the entry is a client's, and has its zone only from walbridge.subnets.
func (o observation) isPlacedByAddress() bool {
	return o.GetAddressZone() != "" && !o.GetHasRack() && o.brokerZone != ""
}

// mayChooseLocalBrokers reports whether the client could be local to every broker that it uses by design: a consumer
// that fetches from followers, or a producer that may use KIP-1123.
func (o observation) mayChooseLocalBrokers() bool {
	c := newCounters(o.GetCounters())
	if o.GetDirection() == walbridgev1.Direction_DIRECTION_CONSUME {
		return c[AvoidedBytes] > 0
	}
	hasOnlyKeys := c[SampledBytes] > 0 && c[UnkeyedBytes] == 0
	return library.Library(o.GetSoftware()).HasRackAwarePartitioning() && !hasOnlyKeys
}

// instance is the clients with the same complete id.
type instance struct {
	direction           walbridgev1.Direction
	principal, clientID string
}

func (o observation) instance() instance {
	return instance{o.GetDirection(), o.GetPrincipal(), o.GetClientId()}
}

// evidence is what all brokers have seen of an instance.
type evidence struct {
	// zones has those from which it was active in the latest interval.
	zones map[string]bool
	// The other fields cover the brokers' whole uptime, so that a quiet interval proves nothing.
	hasCrossedZones, mayChooseLocalBrokers bool
}

// doubtfulAddresses looks for the signs of a load balancer or NAT gateway, which replaces a client's address with its own:
//
//   - One process appears in several zones at once.
//   - A client appears local to the brokers of several zones and remote to none, although it cannot choose its brokers.
//   - A consumer's client.rack names another zone than its address.
//
// The addresses of such clients are doubtful for all clients that use them.
func doubtfulAddresses(all []observation) map[string]bool {
	seen := map[instance]*evidence{}
	for _, o := range all {
		if !o.isPlacedByAddress() {
			continue
		}
		e := seen[o.instance()]
		if e == nil {
			e = &evidence{zones: map[string]bool{}}
			seen[o.instance()] = e
		}
		if o.isActive() {
			e.zones[o.GetZone()] = true
		}
		e.hasCrossedZones = e.hasCrossedZones || o.GetZone() != o.brokerZone
		e.mayChooseLocalBrokers = e.mayChooseLocalBrokers || o.mayChooseLocalBrokers()
	}

	contradicted := map[instance]bool{}
	for id, e := range seen {
		isInexplicablyLocal := !e.hasCrossedZones && !e.mayChooseLocalBrokers
		if len(e.zones) > 1 && (isInexplicablyLocal || namesOneProcess(id.clientID)) {
			contradicted[id] = true
		}
	}
	addresses := map[string]bool{}
	for _, o := range all {
		contradictsRack := o.GetHasRack() && o.GetAddressZone() != "" && o.GetAddressZone() != o.GetZone()
		if o.isActive() && (contradictsRack || o.isPlacedByAddress() && contradicted[o.instance()]) {
			addresses[o.GetAddress()] = true
		}
	}
	return addresses
}
