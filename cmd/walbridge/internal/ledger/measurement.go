package ledger

import (
	"cmp"
	"maps"
	"slices"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// These limit the memory of a long measurement, because client ids and addresses may keep changing.
const (
	maxKeysPerBroker     = 4000
	maxDoubtfulAddresses = 100
)

// Measurement sums the intervals of a [Meter]. The zero value is ready to use, but not concurrently.
type Measurement struct {
	Meter
	// AccountingOff has the reason of each broker whose agent runs but cannot count traffic, by id. The caller sets it.
	AccountingOff map[int32]string

	sums              map[int32]Usage
	doubtfulAddresses []string
	producers         map[Application]int
}

// Add records the accounts of one poll.
func (m *Measurement) Add(accounts map[int32]*walbridgev1.TrafficAccount) {
	if m.sums == nil {
		m.sums = map[int32]Usage{}
		m.producers = map[Application]int{}
	}
	interval := m.Meter.Add(accounts)
	for id, usage := range interval.Brokers {
		for key, c := range m.sums[id].Traffic {
			usage.Traffic.Add(key, c)
		}
		usage.Seconds += m.sums[id].Seconds
		prune(usage.Traffic)
		m.sums[id] = usage
	}
	for application, count := range interval.Producers {
		if count > 1 && len(m.producers) < maxKeysPerBroker {
			m.producers[application] = max(m.producers[application], count)
		}
	}
	addresses := slices.Compact(slices.Sorted(slices.Values(append(m.doubtfulAddresses, interval.DoubtfulAddresses...))))
	m.doubtfulAddresses = addresses[:min(len(addresses), maxDoubtfulAddresses)]
}

// prune moves the smallest entries to the rest.
func prune(t Traffic) {
	if len(t) <= maxKeysPerBroker {
		return
	}
	weight := func(key Key) float64 { return t[key][RecordBytes] + t[key][AvoidedBytes] + t[key][ProtocolBytes] }
	keys := slices.SortedFunc(maps.Keys(t), func(a, b Key) int { return cmp.Compare(weight(b), weight(a)) })
	for _, key := range keys[maxKeysPerBroker:] {
		if key != key.Rest() {
			t.Add(key.Rest(), t[key])
			delete(t, key)
		}
	}
}

// IsMeasured reports whether a broker has returned two different accounts.
func (m *Measurement) IsMeasured(broker int32) bool { return m.sums[broker].Seconds > 0 }

// Rates returns the traffic of all measured brokers per second.
func (m *Measurement) Rates() Traffic {
	rates := Traffic{}
	for _, id := range slices.Sorted(maps.Keys(m.sums)) {
		if !m.IsMeasured(id) {
			continue
		}
		for key, c := range m.sums[id].Traffic {
			rates.Add(key, c.Times(1/m.sums[id].Seconds))
		}
	}
	return rates
}

// DoubtfulAddresses returns the first of the addresses whose zones were contradicted, in sorted order.
func (m *Measurement) DoubtfulAddresses() []string { return m.doubtfulAddresses }

// Producers returns a lower bound for an application's producer instances: the most client ids in one interval.
func (m *Measurement) Producers(a Application) int { return max(1, m.producers[a]) }

// BatchSize returns the mean size of the produced record batches in bytes, or 0 if there were none.
func (m *Measurement) BatchSize() int {
	var sum Counters
	for key, c := range m.Rates() {
		if key.Direction == Produce {
			sum = sum.Plus(c)
		}
	}
	if sum[Batches] == 0 {
		return 0
	}
	return int(sum[RecordBytes] / sum[Batches])
}
