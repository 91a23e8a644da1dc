package plan

import (
	"cmp"
	"slices"

	"github.com/walbridge/walbridge/report/ledger"
)

const (
	// halfCent is the smallest amount that is worth a mention.
	halfCent = 0.005
	// maxInexactShare is the fraction of a sum's traffic that may be estimated or unknown if the sum is to count as measured.
	maxInexactShare = 0.01
)

// tally is the sum of some flows. Its rates are bytes per second.
type tally struct {
	dollars     float64
	crossAZRate float64
	// rate includes the traffic that stays in its zone, so that a cost of zero has a basis too.
	rate float64
	// estimatedRate and unknownRate are the parts of rate that have those bases.
	estimatedRate float64
	unknownRate   float64
}

// plus returns the sum of t and a fraction of another tally.
func (t tally) plus(other tally, share float64) tally {
	t.dollars += share * other.dollars
	t.crossAZRate += share * other.crossAZRate
	t.rate += share * other.rate
	t.estimatedRate += share * other.estimatedRate
	t.unknownRate += share * other.unknownRate
	return t
}

func (t tally) basis() ledger.Basis {
	switch {
	case t.unknownRate > 0 && t.unknownRate == t.rate:
		return ledger.Unknown
	case t.estimatedRate+t.unknownRate > maxInexactShare*t.rate:
		return ledger.Estimated
	}
	return ledger.Measured
}

func (s *state) tallyOf(f flow) tally {
	t := tally{dollars: s.flowCost(f), crossAZRate: s.crossAZRate(f), rate: s.env.network.WireBytes(f.rates)}
	switch {
	case f.Basis() == ledger.Unknown:
		t.unknownRate = t.rate
	case f.Basis() == ledger.Estimated || s.storedRate(f) > 0:
		t.estimatedRate = t.rate
	}
	return t
}

// byDirection holds a tally for each direction that has traffic.
type byDirection map[ledger.Direction]tally

func (tallies byDirection) total() tally {
	var total tally
	for _, direction := range ledger.Directions {
		total = total.plus(tallies[direction], 1)
	}
	return total
}

// breakdown holds the tallies of each topic or application.
type breakdown[K comparable] map[K]byDirection

func (b breakdown[K]) add(key K, direction ledger.Direction, t tally, share float64) {
	if b[key] == nil {
		b[key] = byDirection{}
	}
	b[key][direction] = b[key][direction].plus(t, share)
}

// costSums has the cost of one state, divided in each of the ways that a bill shows.
type costSums struct {
	total        tally
	directions   byDirection
	topics       breakdown[string]
	applications breakdown[ledger.Application]
	zonePairs    map[ledger.ZonePair]tally
}

// sumCosts adds up all flows.
func (s *state) sumCosts() costSums {
	sums := costSums{
		directions:   byDirection{},
		topics:       breakdown[string]{},
		applications: breakdown[ledger.Application]{},
		zonePairs:    map[ledger.ZonePair]tally{},
	}
	producerShares := s.traffic().ProducerShares()
	for _, f := range s.flows {
		t := s.tallyOf(f)
		sums.directions[f.Direction] = sums.directions[f.Direction].plus(t, 1)
		sums.topics.add(f.Topic, f.Direction, t, 1)
		for application, share := range producerShares.Payers(f.Key) {
			sums.applications.add(application, f.Direction, t, share)
		}
		if f.IsCrossAZ() {
			sums.zonePairs[f.Zones()] = sums.zonePairs[f.Zones()].plus(t, 1)
		}
	}
	sums.total = sums.directions.total()
	return sums
}

func newCost(now, after tally) Cost {
	return Cost{Basis: now.basis(), Now: now.dollars, After: after.dollars, BytesPerSecond: now.crossAZRate}
}

func newCosts(now, after byDirection) Costs {
	costs := Costs{Cost: newCost(now.total(), after.total()), Directions: map[ledger.Direction]Cost{}}
	for direction := range now {
		costs.Directions[direction] = newCost(now[direction], after[direction])
	}
	return costs
}

// setCosts sets the total and its divisions, from the costs of the measured state and of the state after all actions.
// MissingAgents must be set already.
func (b *Bill) setCosts(now, after costSums) {
	// Without the agent, only groups are visible. If no group has read a topic, other consumers may still have.
	mayMissConsumers := func(tallies byDirection) bool { return len(b.MissingAgents) > 0 && tallies[ledger.Consume].rate == 0 }

	b.Total = newCost(now.total, after.total)
	b.IsLowerBound = now.total.unknownRate > 0 || mayMissConsumers(now.directions)
	b.Directions = map[ledger.Direction]Cost{}
	for _, direction := range ledger.Directions {
		b.Directions[direction] = newCost(now.directions[direction], after.directions[direction])
	}
	if mayMissConsumers(now.directions) {
		b.Directions[ledger.Consume] = Cost{Basis: ledger.Unknown}
	}
	if len(b.MissingAgents) > 0 {
		b.Total.Basis = ledger.Estimated // This also applies to an idle cluster.
	}

	b.Topics = []Topic{} // JSON must have empty lists instead of null.
	for name, tallies := range now.topics {
		topic := Topic{Name: name, Costs: newCosts(tallies, after.topics[name])}
		if mayMissConsumers(tallies) {
			topic.Directions[ledger.Consume] = Cost{Basis: ledger.Unknown}
		}
		b.Topics = append(b.Topics, topic)
	}
	slices.SortFunc(b.Topics, func(x, y Topic) int { return cmp.Or(cmp.Compare(y.Now, x.Now), cmp.Compare(x.Name, y.Name)) })

	b.Applications = []Application{}
	for application, tallies := range now.applications {
		b.Applications = append(b.Applications, Application{Application: application, Costs: newCosts(tallies, after.applications[application])})
	}
	slices.SortFunc(b.Applications, func(x, y Application) int { return cmp.Or(cmp.Compare(y.Now, x.Now), x.Compare(y.Application)) })

	b.ZonePairs = []ZonePairCost{}
	for zones, t := range now.zonePairs {
		b.ZonePairs = append(b.ZonePairs, ZonePairCost{From: zones.From, To: zones.To, Basis: t.basis(), Dollars: t.dollars})
	}
	slices.SortFunc(b.ZonePairs, func(x, y ZonePairCost) int { return cmp.Or(cmp.Compare(x.From, y.From), cmp.Compare(x.To, y.To)) })
}

// avoidedCosts returns the value of [Bill.Avoided].
func (e *environment) avoidedCosts(rates ledger.Traffic) map[ledger.Direction]float64 {
	avoided := map[ledger.Direction]float64{}
	for key, counters := range rates {
		if !key.HasUnknownZone() {
			avoided[key.Direction] += e.monthlyCost(counters.Avoided(key.Direction))
		}
	}
	return avoided
}

// listUnconfirmed returns the value of [Bill.Unconfirmed].
func (e *environment) listUnconfirmed() []UnconfirmedGroup {
	if len(e.brokersWithoutAgent()) == 0 {
		return nil
	}
	var list []UnconfirmedGroup
	for application, rate := range e.agents.UnconfirmedRates() {
		dollars := e.monthlyCost(e.network.WireBytes(ledger.Counters{ledger.RecordBytes: rate}))
		list = append(list, UnconfirmedGroup{Application: application, MaxDollars: dollars})
	}
	slices.SortFunc(list, func(a, b UnconfirmedGroup) int {
		return cmp.Or(cmp.Compare(b.MaxDollars, a.MaxDollars), a.Compare(b.Application))
	})
	return list
}

// listOneTime returns the value of [Bill.OneTime].
func (e *environment) listOneTime(amounts ledger.Traffic) []OneTimeTraffic {
	bytesByTopic := map[string]float64{}
	for key, counters := range amounts {
		if key.IsCrossAZ() {
			bytesByTopic[key.Topic] += e.network.WireBytes(counters)
		}
	}
	var list []OneTimeTraffic
	for topic, bytes := range bytesByTopic {
		list = append(list, OneTimeTraffic{Topic: topic, Bytes: bytes, Dollars: e.price(bytes)})
	}
	slices.SortFunc(list, func(a, b OneTimeTraffic) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Topic, b.Topic))
	})
	return list
}

// listWrongRacks returns the value of [Bill.WrongRacks], ordered by falling cost.
func (s *state) listWrongRacks() []WrongRack {
	costs := map[WrongRack]float64{}
	for _, f := range s.flows {
		if f.HasWrongRack() {
			costs[WrongRack{Application: f.Client.Application, Rack: f.Rack, Zone: f.PeerZone}] += s.flowCost(f)
		}
	}
	var list []WrongRack
	for wrong, dollars := range costs {
		wrong.Dollars = dollars
		list = append(list, wrong)
	}
	slices.SortFunc(list, func(a, b WrongRack) int {
		return cmp.Or(cmp.Compare(b.Dollars, a.Dollars), a.Compare(b.Application), cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Rack, b.Rack))
	})
	return list
}
