// Package bill prices a Kafka cluster's cross-AZ traffic by direction, topic and application, and plans the actions that
// reduce it. It does no I/O. All amounts are US dollars a month.
package bill

import (
	"cmp"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/ledger"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// gigabyte is the unit of cloud bills.
const gigabyte = 1 << 30

// Input is a measured cluster with its prices.
type Input struct {
	Cluster model.Cluster
	Agents  *ledger.Measurement
	Network ledger.Network
	// PerGB is the price of 2^30 cross-AZ bytes.
	PerGB float64
	Relay Relay
	// Tools connect Kafka's shell tools to the cluster.
	Tools ToolOptions
}

// price returns the monthly cost of a cross-AZ rate.
func (in *Input) price(bytesPerSecond float64) float64 {
	return bytesPerSecond * cost.Month.Seconds() / gigabyte * in.PerGB
}

// Change is a cost now, and after the actions.
type Change struct {
	Now   float64 `json:"month_usd"`
	After float64 `json:"month_usd_after"`
}

// Saved returns the difference.
func (c Change) Saved() float64 { return c.Now - c.After }

// Percent returns the saving's share of the cost.
func (c Change) Percent() float64 { return 100 * c.Saved() / max(c.Now, 1e-9) }

// Bill is the cost of all cross-AZ traffic, and of the relay's buckets. JSON fields may be added, but not changed.
type Bill struct {
	// Agents is the number of brokers whose agents reported. Of the others, only the replication is estimated, as if it
	// were direct.
	Agents        int                       `json:"agents"`
	MissingAgents []int32                   `json:"brokers_without_agent,omitempty"`
	Total         Line                      `json:"total"`
	Directions    map[ledger.Direction]Line `json:"directions"`
	// Topics and Applications are ordered by cost, and each adds up to the total. An empty topic stands for those that the
	// agents do not list, as does [ledger.OtherApplications].
	Topics       []Topic       `json:"topics"`
	Applications []Application `json:"applications"`
	Flows        []Flow        `json:"flows"`
	// Actions are in the order in which to take them. The saving of each assumes that the previous ones have been taken.
	Actions []Action `json:"actions"`
	// Unknown is the traffic of clients and brokers whose zone is unknown, priced as if all of it crossed zones. Doubtful
	// is the traffic whose zone is contradicted, with the share that crosses zones if its clients are spread evenly. Neither
	// is part of any other figure.
	Unknown           Line     `json:"unknown_zone"`
	Doubtful          Line     `json:"doubtful_zone"`
	DoubtfulAddresses []string `json:"doubtful_addresses,omitempty"`
	// Avoided is the price of the traffic that the relay and fetching from followers already avoid.
	Avoided map[ledger.Direction]float64 `json:"month_usd_avoided"`
	Notes   []string                     `json:"notes,omitempty"`
}

// Line is a cost with its cross-AZ traffic, which includes the overhead of Kafka's protocol, TLS and TCP.
type Line struct {
	Change
	BytesPerSecond      float64 `json:"bytes_per_second"`
	BytesPerSecondAfter float64 `json:"bytes_per_second_after"`
}

// Costs is the cost of a topic or an application.
type Costs struct {
	Change
	Directions map[ledger.Direction]float64 `json:"month_usd_by_direction"`
}

// Topic is the cost of a topic.
type Topic struct {
	Name string `json:"name"`
	Costs
}

// Application is the cost of an application. It includes the replication of what the application produces.
type Application struct {
	ledger.Application
	Costs
	// RecordsPerSecond has the rates at which it produces and consumes, in all zones. The latter is estimated from the
	// topics' mean record sizes.
	RecordsPerSecond map[ledger.Direction]float64 `json:"records_per_second"`
}

// Flow is the cost of the records that one zone sends to another.
type Flow struct {
	From    string  `json:"from"`
	To      string  `json:"to"`
	Dollars float64 `json:"month_usd"`
}

// New computes the bill.
func New(in Input) *Bill {
	b := &Bill{DoubtfulAddresses: in.Agents.DoubtfulAddresses()}
	rates := in.Agents.Rates()
	for _, id := range slices.Sorted(maps.Keys(in.Cluster.Brokers)) {
		if in.Agents.IsMeasured(id) {
			b.Agents++
		} else {
			b.MissingAgents = append(b.MissingAgents, id)
			addReplication(rates, in.Cluster, id)
		}
	}
	now := newState(&in, rates)
	p := newPlan(now)
	b.Actions = p.actions
	b.addCosts(now.sum(), p.result.sum(), recordRates(rates))
	b.addUncounted(&in, rates)
	b.Notes = slices.Concat(in.disabledFeatureNotes(), b.notes(now), p.notes)
	return b
}

// addReplication estimates the traffic of a leader without an agent from the growth of its logs.
func addReplication(rates ledger.Traffic, c model.Cluster, leader int32) {
	for _, p := range c.Partitions {
		for _, follower := range p.Replicas {
			if p.Leader != leader || follower == leader || p.Rate == 0 {
				continue
			}
			key := ledger.Key{
				Direction: ledger.Replicate, BrokerZone: c.Brokers[leader].Zone, PeerZone: c.Brokers[follower].Zone, Topic: p.Topic,
			}
			rates.Add(key, ledger.Counters{ledger.RecordBytes: p.Rate})
		}
	}
}

// byDirection holds an amount for each direction.
type byDirection map[ledger.Direction]float64

func (d byDirection) total() (sum float64) {
	for _, direction := range ledger.Directions {
		sum += d[direction]
	}
	return sum
}

// breakdown holds the amounts of each topic or application.
type breakdown[K comparable] map[K]byDirection

func (b breakdown[K]) add(key K, d ledger.Direction, amount float64) {
	if b[key] == nil {
		b[key] = byDirection{}
	}
	b[key][d] += amount
}

// sums is the cost of one state.
type sums struct {
	dollars, bytesPerSecond byDirection
	topics                  breakdown[string]
	applications            breakdown[ledger.Application]
	zones                   map[ledger.ZonePair]float64
}

func (s *state) sum() sums {
	result := sums{
		dollars: byDirection{}, bytesPerSecond: byDirection{}, topics: breakdown[string]{},
		applications: breakdown[ledger.Application]{}, zones: map[ledger.ZonePair]float64{},
	}
	shares := s.traffic().ProducerShares()
	for _, f := range s.flows {
		if !f.IsCrossAZ() {
			continue
		}
		dollars := s.flowCost(f)
		result.dollars[f.Direction] += dollars
		result.bytesPerSecond[f.Direction] += s.crossing(f)
		result.topics.add(f.Topic, f.Direction, dollars)
		result.zones[f.Zones()] += dollars
		for application, share := range shares.Payers(f.Key) {
			result.applications.add(application, f.Direction, dollars*share)
		}
	}
	return result
}

// recordRates returns the records per second of each application. The agents count only produced records, so consumed
// bytes are divided by the topic's mean record size.
func recordRates(rates ledger.Traffic) breakdown[ledger.Application] {
	produced := map[string]ledger.Counters{}
	for key, c := range rates {
		if key.Direction == ledger.Produce {
			produced[key.Topic] = produced[key.Topic].Plus(c)
		}
	}
	result := breakdown[ledger.Application]{}
	for key, c := range rates {
		topic := produced[key.Topic]
		switch {
		case key.Topic == "":
		case key.Direction == ledger.Produce:
			result.add(key.Client.Application, key.Direction, c[ledger.Records])
		case key.Direction == ledger.Consume && topic[ledger.RecordBytes] > 0:
			result.add(key.Client.Application, key.Direction, c[ledger.RecordBytes]/topic[ledger.RecordBytes]*topic[ledger.Records])
		}
	}
	return result
}

func newCosts(now, after byDirection) Costs {
	directions := map[ledger.Direction]float64{}
	maps.Copy(directions, now)
	return Costs{Change: Change{Now: now.total(), After: after.total()}, Directions: directions}
}

// keysOf returns the keys of all maps, without duplicates and in unspecified order.
func keysOf[K comparable](all ...breakdown[K]) []K {
	union := breakdown[K]{}
	for _, each := range all {
		maps.Copy(union, each)
	}
	return slices.Collect(maps.Keys(union))
}

func (b *Bill) addCosts(now, after sums, records breakdown[ledger.Application]) {
	b.Total = Line{Change{now.dollars.total(), after.dollars.total()}, now.bytesPerSecond.total(), after.bytesPerSecond.total()}
	b.Directions = map[ledger.Direction]Line{}
	for _, d := range ledger.Directions {
		b.Directions[d] = Line{Change{now.dollars[d], after.dollars[d]}, now.bytesPerSecond[d], after.bytesPerSecond[d]}
	}

	b.Topics = []Topic{}
	for _, name := range keysOf(now.topics, after.topics) {
		b.Topics = append(b.Topics, Topic{name, newCosts(now.topics[name], after.topics[name])})
	}
	slices.SortFunc(b.Topics, func(x, y Topic) int { return cmp.Or(cmp.Compare(y.Now, x.Now), cmp.Compare(x.Name, y.Name)) })

	b.Applications = []Application{}
	for _, a := range keysOf(now.applications, after.applications, records) {
		b.Applications = append(b.Applications, Application{a, newCosts(now.applications[a], after.applications[a]), records[a]})
	}
	slices.SortFunc(b.Applications, func(x, y Application) int {
		return cmp.Or(cmp.Compare(y.Now, x.Now), x.Compare(y.Application))
	})

	b.Flows = []Flow{}
	for zones, dollars := range now.zones {
		b.Flows = append(b.Flows, Flow{zones.From, zones.To, dollars})
	}
	slices.SortFunc(b.Flows, func(x, y Flow) int { return cmp.Or(cmp.Compare(x.From, y.From), cmp.Compare(x.To, y.To)) })
}

// addUncounted prices the traffic that is not part of the total.
func (b *Bill) addUncounted(in *Input, rates ledger.Traffic) {
	var unknown, doubtful float64
	b.Avoided = map[ledger.Direction]float64{}
	for key, c := range rates {
		switch {
		case key.IsDoubtful:
			doubtful += in.Network.WireBytes(c)
		case key.HasUnknownZone():
			unknown += in.Network.WireBytes(c)
		default:
			b.Avoided[key.Direction] += in.price(c.Avoided(key.Direction))
		}
	}
	unchanged := func(rate float64) Line { return Line{Change{in.price(rate), in.price(rate)}, rate, rate} }
	b.Unknown = unchanged(unknown)
	b.Doubtful = unchanged(doubtful * likelyCrossAZShare(in.Cluster))
}

// likelyCrossAZShare returns the share of the traffic that crosses zones if clients are spread evenly over them.
func likelyCrossAZShare(c model.Cluster) float64 { return 1 - 1/float64(max(1, len(c.Zones()))) }
