package bill

import (
	"cmp"
	"maps"
	"slices"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Meter derives traffic from successive accounts of the brokers' agents. The zero value is ready to use, but not
// concurrently.
type Meter struct{ brokers map[int32]*brokerMeter }

type brokerMeter struct {
	last    *walbridgev1.TrafficAccount
	seconds float64
	// entries has an entry without a topic for the rest of each total.
	entries  map[entryKey]counters
	software map[entryKey]string
}

type entryKey struct {
	direction           Direction
	zone, topic, client string
}

// counters are those of walbridge.v1.TrafficCounters.
type counters [9]float64

const (
	bytes = iota
	avoided
	leaderOnly
	batches
	acksAll
	transactional
	sampled
	unkeyed
	compressible
)

func newCounters(c *walbridgev1.TrafficCounters) (n counters) {
	for i, v := range []uint64{
		c.GetBytes(), c.GetAvoidedBytes(), c.GetLeaderOnlyBytes(), c.GetBatches(), c.GetAcksAllBytes(),
		c.GetTransactionalBytes(), c.GetSampledBytes(), c.GetUnkeyedBytes(), c.GetCompressibleBytes(),
	} {
		n[i] = float64(v)
	}
	return n
}

func (c counters) plus(other counters, factor float64) counters {
	for i := range c {
		c[i] += factor * other[i]
	}
	return c
}

// ratio returns one counter as a fraction of another, or 0 if that is not positive.
func (c counters) ratio(part, whole int) float64 {
	if c[whole] <= 0 {
		return 0
	}
	return min(1, max(0, c[part]/c[whole]))
}

// Add records a broker's account. The time since the previous one does not count if the broker has restarted.
func (m *Meter) Add(broker int32, account *walbridgev1.TrafficAccount) {
	if m.brokers == nil {
		m.brokers = map[int32]*brokerMeter{}
	}
	b := m.brokers[broker]
	if b == nil {
		b = &brokerMeter{entries: map[entryKey]counters{}, software: map[entryKey]string{}}
		m.brokers[broker] = b
	}
	if b.last != nil && b.last.GetInstance() == account.GetInstance() {
		b.addInterval(account)
		b.prune()
	}
	b.last = account
}

func (b *brokerMeter) addInterval(account *walbridgev1.TrafficAccount) {
	b.seconds += account.GetSeconds() - b.last.GetSeconds()
	before := map[uint64]counters{}
	for _, list := range [][]*walbridgev1.TrafficEntry{b.last.GetTotals(), b.last.GetEntries()} {
		for _, e := range list {
			before[e.GetId()] = newCounters(e.GetCounters())
		}
	}
	for _, list := range [][]*walbridgev1.TrafficEntry{account.GetTotals(), account.GetEntries()} {
		for _, e := range list {
			change := newCounters(e.GetCounters()).plus(before[e.GetId()], -1)
			direction, isKnown := directions[e.GetDirection()]
			if !isKnown || change == (counters{}) {
				continue
			}
			rest := entryKey{direction: direction, zone: e.GetZone()}
			key := entryKey{direction, e.GetZone(), e.GetTopic(), e.GetClientId()}
			if b.entries[key] = b.entries[key].plus(change, 1); key != rest {
				b.entries[rest] = b.entries[rest].plus(change, -1)
			}
			if e.GetSoftware() != "" {
				b.software[key] = e.GetSoftware()
			}
		}
	}
}

// maxEntries limits the memory for each broker, because client ids may keep changing.
const maxEntries = 2000

// prune moves the smallest entries to the rest.
func (b *brokerMeter) prune() {
	weight := func(key entryKey) float64 { return b.entries[key][bytes] + b.entries[key][avoided] }
	keys := slices.SortedFunc(maps.Keys(b.entries), func(x, y entryKey) int { return cmp.Compare(weight(y), weight(x)) })
	for _, key := range keys[min(len(keys), maxEntries):] {
		if rest := (entryKey{direction: key.direction, zone: key.zone}); key != rest {
			b.entries[rest] = b.entries[rest].plus(b.entries[key], 1)
			delete(b.entries, key)
			delete(b.software, key)
		}
	}
}

var directions = map[walbridgev1.Direction]Direction{
	walbridgev1.Direction_DIRECTION_PRODUCE: Produce, walbridgev1.Direction_DIRECTION_REPLICATE: Replicate,
	walbridgev1.Direction_DIRECTION_CONSUME: Consume,
}

// IsEmpty reports whether no agent has responded.
func (m *Meter) IsEmpty() bool { return len(m.brokers) == 0 }

// isMeasured reports whether a broker has returned two accounts.
func (m *Meter) isMeasured(broker int32) bool {
	return m.brokers[broker] != nil && m.brokers[broker].seconds > 0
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

// BatchSize returns the mean size of the produced record batches in bytes, or 0 if there were none.
func (m *Meter) BatchSize() int {
	var sum counters
	for _, b := range m.brokers {
		for key, c := range b.entries {
			if key.direction == Produce {
				sum = sum.plus(c, 1)
			}
		}
	}
	return int(sum[bytes] / max(1, sum[batches]))
}
