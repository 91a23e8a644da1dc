package ledger

import (
	"slices"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/report/library"
)

// observation is one total or one entry of an account, together with its change since the previous account.
type observation struct {
	// TrafficEntry has the counters since the agent created the total or the entry.
	*walbridgev1.TrafficEntry
	// brokerZone is the zone of the broker that returned the account. It is empty if it is unknown.
	brokerZone string
	// change is the traffic since the previous account.
	change Counters
}

// isActive reports whether there was any traffic since the previous account.
func (o observation) isActive() bool { return !o.change.IsZero() }

// key returns the key under which the traffic counts, provided that its zone is not doubtful.
func (o observation) key() Key {
	key := Key{
		Direction:  directionsByProto[o.GetDirection()],
		BrokerZone: o.brokerZone,
		PeerZone:   o.GetZone(),
		Topic:      o.GetTopic(),
	}
	if key.Direction != Replicate && key.IsListed() {
		key.Client = newClient(NewApplication(o.GetPrincipal(), o.GetClientId()), library.Library(o.GetSoftware()), o.GetClientId())
		key.Rack = o.GetRack()
	}
	return key
}

// instance identifies the producers or the consumers that have the same principal and the same complete client id. That
// is often a single process, but several processes can share an id such as "producer-1".
type instance struct {
	direction walbridgev1.Direction
	principal string
	clientID  string
}

func (o observation) instance() instance {
	return instance{direction: o.GetDirection(), principal: o.GetPrincipal(), clientID: o.GetClientId()}
}

// accountChange is the difference between two accounts of one broker.
type accountChange struct {
	// seconds is the time between the two accounts.
	seconds float64
	totals  []observation
	entries []observation
	// hasEvicted is set if the agent has evicted an entry between the two accounts.
	hasEvicted bool
}

// subtractAccounts returns the change from the previous account to the latest account. If previous is nil, the change is
// everything that the agent has counted. It ignores traffic in a direction that this version does not know.
func subtractAccounts(latest, previous *walbridgev1.TrafficLedger, brokerZone string) accountChange {
	previousByID := map[uint64]*walbridgev1.TrafficCounters{}
	for _, entry := range slices.Concat(previous.GetTotals(), previous.GetEntries()) {
		previousByID[entry.GetId()] = entry.GetCounters()
	}
	observe := func(entries []*walbridgev1.TrafficEntry) []observation {
		var observations []observation
		for _, entry := range entries {
			_, isKnownDirection := directionsByProto[entry.GetDirection()]
			if !isKnownDirection {
				continue
			}
			now := newCounters(entry.GetCounters())
			before := newCounters(previousByID[entry.GetId()]) // Zeros if the entry is new.
			observations = append(observations, observation{TrafficEntry: entry, brokerZone: brokerZone, change: now.Minus(before)})
		}
		return observations
	}
	return accountChange{
		seconds:    latest.GetSeconds() - previous.GetSeconds(),
		totals:     observe(latest.GetTotals()),
		entries:    observe(latest.GetEntries()),
		hasEvicted: latest.GetEvictions() != previous.GetEvictions(),
	}
}
