package ledger

import (
	"maps"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/library"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Interval is the traffic between two polls of the agents. No counter is negative.
type Interval struct {
	// Brokers has those that returned an account, unless it was their first.
	Brokers map[int32]Usage
	// DoubtfulAddresses lists the source addresses whose zones are contradicted.
	DoubtfulAddresses []string
	// Producers has the number of distinct client ids with which each application produced.
	Producers map[Application]int
}

// Usage is one broker's traffic in a period.
type Usage struct {
	Seconds float64
	Traffic Traffic
}

// Meter derives intervals from successive accounts. The zero value is ready to use, but not concurrently.
type Meter struct{ brokers map[int32]*brokerState }

type brokerState struct {
	last *walbridgev1.TrafficAccount
	// overdrawn is how far the entries are ahead of their totals. An agent does not read all counters at the same instant,
	// so an entry can show bytes one account later than its total.
	overdrawn Traffic
}

// Add returns the traffic since each broker's previous account. A broker's first account only sets the starting point.
// After a restart, or the eviction of an entry, counting continues from zero; the bytes of an evicted entry since the
// previous account go to the rest, and those of a stopped broker are lost.
func (m *Meter) Add(accounts map[int32]*walbridgev1.TrafficAccount) Interval {
	if m.brokers == nil {
		m.brokers = map[int32]*brokerState{}
	}
	changes := map[int32]accountChange{}
	var all []observation
	for id, account := range accounts {
		b := m.brokers[id]
		if b == nil {
			m.brokers[id] = &brokerState{last: account, overdrawn: Traffic{}}
			continue
		}
		if b.last.GetInstance() != account.GetInstance() {
			*b = brokerState{overdrawn: Traffic{}}
		}
		changes[id] = subtract(account, b.last, account.GetBrokerZones()[id])
		all = append(all, changes[id].entries...)
		b.last = account
	}

	doubtful := doubtfulAddresses(all)
	interval := Interval{
		Brokers:           map[int32]Usage{},
		DoubtfulAddresses: slices.Sorted(maps.Keys(doubtful)),
		Producers:         countProducers(all),
	}
	for id, change := range changes {
		interval.Brokers[id] = Usage{Seconds: change.seconds, Traffic: m.brokers[id].traffic(change, doubtful)}
	}
	return interval
}

// accountChange is the difference between two accounts of one broker.
type accountChange struct {
	seconds         float64
	totals, entries []observation
	hasEvicted      bool
}

// subtract returns the change since the previous account, which may be nil.
func subtract(account, previous *walbridgev1.TrafficAccount, brokerZone string) accountChange {
	before := map[uint64]*walbridgev1.TrafficCounters{}
	for _, e := range slices.Concat(previous.GetTotals(), previous.GetEntries()) {
		before[e.GetId()] = e.GetCounters()
	}
	observe := func(entries []*walbridgev1.TrafficEntry) (all []observation) {
		for _, e := range entries {
			if directions[e.GetDirection()] != "" {
				all = append(all, observation{e, brokerZone, newCounters(e.GetCounters()).Minus(newCounters(before[e.GetId()]))})
			}
		}
		return all
	}
	return accountChange{
		seconds:    account.GetSeconds() - previous.GetSeconds(),
		totals:     observe(account.GetTotals()),
		entries:    observe(account.GetEntries()),
		hasEvicted: account.GetEvictions() != previous.GetEvictions(),
	}
}

func (o observation) key() Key {
	key := Key{Direction: directions[o.GetDirection()], BrokerZone: o.brokerZone, PeerZone: o.GetZone(), Topic: o.GetTopic()}
	if key.Direction != Replicate && key.Topic != "" {
		key.Client = Client{NewApplication(o.GetPrincipal(), o.GetClientId()), library.Library(o.GetSoftware())}
	}
	return key
}

// traffic groups the entries by application, and adds the rest of each total.
func (b *brokerState) traffic(change accountChange, doubtful map[string]bool) Traffic {
	traffic := Traffic{}
	rests := Traffic{}
	for _, o := range change.totals {
		rests.Add(o.key(), o.change)
	}
	for _, o := range change.entries {
		if !o.isActive() {
			continue
		}
		key := o.key()
		rests.Add(key.Rest(), o.change.Times(-1))
		if o.isPlacedByAddress() && doubtful[o.GetAddress()] {
			key.IsDoubtful = true
			key.PeerZone = ""
		}
		traffic.Add(key, o.change)
	}
	for key, rest := range rests {
		if !change.hasEvicted { // The rest then has only requests without a topic. Any records are in the next account's entries.
			rest = Counters{ProtocolBytes: rest[ProtocolBytes], Writes: rest[Writes], EncryptedWrites: rest[EncryptedWrites]}
		}
		rest = rest.Minus(b.overdrawn[key])
		var overdrawn Counters
		for i, amount := range rest {
			overdrawn[i] = max(0, -amount)
			rest[i] = max(0, amount)
		}
		b.overdrawn[key] = overdrawn
		if rest != (Counters{}) {
			traffic.Add(key, rest)
		}
	}
	return traffic
}

func countProducers(all []observation) map[Application]int {
	instances := map[instance]bool{}
	for _, o := range all {
		if o.GetDirection() == walbridgev1.Direction_DIRECTION_PRODUCE && o.isActive() {
			instances[o.instance()] = true
		}
	}
	counts := map[Application]int{}
	for id := range instances {
		counts[NewApplication(id.principal, id.clientID)]++
	}
	return counts
}

// IsEmpty reports whether no agent has responded.
func (m *Meter) IsEmpty() bool { return len(m.brokers) == 0 }

// BrokerZones returns the zones of the brokers, according to the agents. A broker's own agent takes precedence.
func (m *Meter) BrokerZones() map[int32]string {
	zones := map[int32]string{}
	for _, b := range m.brokers {
		maps.Copy(zones, b.last.GetBrokerZones())
	}
	for id, b := range m.brokers {
		zones[id] = b.last.GetBrokerZones()[id]
	}
	return zones
}

// Setting returns one of the broker properties in walbridge.v1.TrafficAccount, and whether all brokers have that value.
func (m *Meter) Setting(key string) (value string, isUniform bool) {
	values := map[string]bool{}
	for _, b := range m.brokers {
		value = b.last.GetSettings()[key]
		values[value] = true
	}
	return value, len(values) <= 1
}

// IsEnabled reports whether a boolean property is true on all brokers.
func (m *Meter) IsEnabled(key string) bool {
	value, isUniform := m.Setting(key)
	return isUniform && strings.EqualFold(strings.TrimSpace(value), "true")
}
