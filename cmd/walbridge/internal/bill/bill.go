// Package bill prices a Kafka cluster's cross-AZ traffic by direction, topic and client, and finds the actions that
// reduce it. It does no I/O. All amounts are US dollars a month.
package bill

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/relay/cost"
)

// gigabyte is the unit of cloud bills.
const gigabyte = 1 << 30

// Direction is the kind of a request that carries records.
type Direction string

const (
	Produce   Direction = "produce"
	Replicate Direction = "replicate"
	Consume   Direction = "consume"
)

// Directions lists the directions in the order of a record's path.
var Directions = []Direction{Produce, Replicate, Consume}

// Cluster is what the admin protocol shows of a cluster.
type Cluster struct {
	// Racks has the broker.rack of each broker, or "".
	Racks map[int32]string
	// Topics has the partitions of each topic.
	Topics map[string][]Partition
	// PerGB is the price of 2^30 cross-AZ bytes.
	PerGB float64
	Relay Relay
	// ToolOptions connect Kafka's shell tools to the cluster.
	ToolOptions ToolOptions
}

// Partition has a partition's replicas, and the growth of its log in bytes per second.
type Partition struct {
	Number, Leader int32
	Replicas       []int32
	Rate           float64
}

// Relay is the estimate for the recommended buckets.
type Relay struct {
	// Topics has the replication cost of each topic without and with the relay.
	Topics map[string]Change
	// Selected has the topics that are already selected for the relay.
	Selected map[string]bool
	// Setup describes the buckets and the daemon's configuration.
	Setup        string
	AddedLatency time.Duration
}

// Change is a cost now, and after an action.
type Change struct {
	Now   float64 `json:"month_usd"`
	After float64 `json:"month_usd_after"`
}

// Saved returns the difference, and Percent its share of the cost.
func (c Change) Saved() float64   { return c.Now - c.After }
func (c Change) Percent() float64 { return 100 * c.Saved() / max(c.Now, 1e-9) }

// Bill is the cost of all cross-AZ traffic, and of the relay's buckets. JSON fields may be added, but not changed.
type Bill struct {
	// Agents is the number of brokers whose agents reported. Of the others, only the replication is estimated, as if it
	// were direct.
	Agents        int                `json:"agents"`
	MissingAgents []int32            `json:"brokers_without_agent,omitempty"`
	Total         Line               `json:"total"`
	Directions    map[Direction]Line `json:"directions"`
	// Topics and Clients are ordered by cost. An empty topic stands for those that the agents do not list, as does
	// [OtherClients].
	Topics  []Item `json:"topics"`
	Clients []Item `json:"clients"`
	Flows   []Flow `json:"flows"`
	// Actions are ordered by their saving. That of each assumes that the previous ones have been taken.
	Actions []Action `json:"actions"`
	// Unknown is the traffic of clients and brokers whose zone is unknown, priced as if all of it crossed zones. It is
	// not part of any other figure.
	Unknown Line `json:"unknown_zone"`
	// Avoided is the price of the traffic that the relay and fetching from followers already avoid.
	Avoided map[Direction]float64 `json:"month_usd_avoided"`
	Notes   []string              `json:"notes,omitempty"`
}

// OtherClients is the name of the clients that the agents do not list.
const OtherClients = "(other clients)"

// Line is a cost with its cross-AZ traffic.
type Line struct {
	Change
	BytesPerSecond      float64 `json:"bytes_per_second"`
	BytesPerSecondAfter float64 `json:"bytes_per_second_after"`
}

// Item is the cost of a topic or a client id.
type Item struct {
	Name string `json:"name"`
	Change
	Directions map[Direction]float64 `json:"month_usd_by_direction"`
}

// Flow is the cost of the records that one zone sends to another.
type Flow struct {
	From    string  `json:"from"`
	To      string  `json:"to"`
	Dollars float64 `json:"month_usd"`
}

// stream is the traffic between one broker and its peers in one zone, for one topic and client.
type stream struct {
	entryKey
	// brokerZone and entryKey.zone are empty if they are unknown.
	brokerZone string
	software   string
	// rates are per second.
	rates counters

	// Actions change brokerZone and the following. volume scales the bytes, local is the fraction of them that no longer
	// crosses zones, and buckets is the cost of the relay's buckets.
	volume, local, buckets float64
}

func (s stream) isUnknown() bool { return s.zone == "" || s.brokerZone == "" }

// billedClient returns the client id, or OtherClients for the rest of a total.
func (s stream) billedClient() string {
	if s.topic == "" {
		return OtherClients
	}
	return s.client
}

// crossing returns the cross-AZ bytes per second.
func (s stream) crossing() float64 {
	if s.isUnknown() || s.zone == s.brokerZone {
		return 0
	}
	return s.rates[bytes] * s.volume * (1 - s.local)
}

func (c Cluster) price(bytesPerSecond float64) float64 {
	return bytesPerSecond * cost.Month.Seconds() / gigabyte * c.PerGB
}

func (c Cluster) cost(streams ...stream) (sum float64) {
	for _, s := range streams {
		sum += c.price(s.crossing()) + s.buckets
	}
	return sum
}

// New computes the bill.
func New(c Cluster, m *Meter) *Bill {
	b := &Bill{Directions: map[Direction]Line{}, Avoided: map[Direction]float64{}}
	var now []stream
	for _, id := range slices.Sorted(maps.Keys(c.Racks)) {
		if m.isMeasured(id) {
			b.Agents, now = b.Agents+1, append(now, m.brokers[id].streams(c.Racks[id])...)
		} else {
			b.MissingAgents, now = append(b.MissingAgents, id), append(now, c.replication(id)...)
		}
	}
	p := newPlanner(c, m, now)
	p.addRunningBuckets(now)
	var after []stream
	b.Actions, after, b.Notes = p.plan(now)
	b.sum(c, now, after)
	b.Notes = append(b.notes(c, now), b.Notes...)
	return b
}

// streams returns the measured traffic, in a stable order.
func (b *brokerMeter) streams(zone string) (all []stream) {
	for key, c := range b.entries {
		if c[bytes] > 0 {
			rates := counters{}.plus(c, 1/b.seconds)
			all = append(all, stream{entryKey: key, brokerZone: zone, software: b.software[key], rates: rates, volume: 1})
		}
	}
	slices.SortFunc(all, func(a, b stream) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.client, b.client), cmp.Compare(a.zone, b.zone),
			cmp.Compare(a.direction, b.direction))
	})
	return all
}

// replication estimates the traffic of a leader without an agent from the growth of its logs.
func (c Cluster) replication(leader int32) (all []stream) {
	for topic, partitions := range c.Topics {
		for _, p := range partitions {
			for _, follower := range p.Replicas {
				if p.Leader == leader && follower != leader && p.Rate > 0 {
					all = append(all, stream{
						entryKey:   entryKey{direction: Replicate, zone: c.Racks[follower], topic: topic},
						brokerZone: c.Racks[leader], rates: counters{bytes: p.Rate}, volume: 1,
					})
				}
			}
		}
	}
	return all
}

// sum adds up the streams. now[i] and after[i] are the same stream.
func (b *Bill) sum(c Cluster, now, after []stream) {
	topics, clients, flows := map[string]Item{}, map[string]Item{}, map[[2]string]float64{}
	for i, s := range now {
		if s.isUnknown() {
			dollars, rate := c.price(s.rates[bytes]), s.rates[bytes]
			b.Unknown = b.Unknown.plus(Line{Change{dollars, dollars}, rate, rate})
			continue
		}
		line := Line{Change{c.cost(s), c.cost(after[i])}, s.crossing(), after[i].crossing()}
		b.Total, b.Directions[s.direction] = b.Total.plus(line), b.Directions[s.direction].plus(line)
		b.Avoided[s.direction] += c.price(s.rates[avoided])
		addItem(topics, s.topic, s.direction, line.Change)
		if s.direction != Replicate {
			addItem(clients, s.billedClient(), s.direction, line.Change)
		}
		if s.direction == Produce {
			flows[[2]string{s.zone, s.brokerZone}] += line.Now
		} else {
			flows[[2]string{s.brokerZone, s.zone}] += line.Now
		}
	}
	b.Topics, b.Clients, b.Flows = byCost(topics), byCost(clients), []Flow{}
	for zones, dollars := range flows {
		if zones[0] != zones[1] {
			b.Flows = append(b.Flows, Flow{zones[0], zones[1], dollars})
		}
	}
	slices.SortFunc(b.Flows, func(a, b Flow) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
}

func (l Line) plus(o Line) Line {
	return Line{
		Change{l.Now + o.Now, l.After + o.After}, l.BytesPerSecond + o.BytesPerSecond, l.BytesPerSecondAfter + o.BytesPerSecondAfter,
	}
}

func addItem(items map[string]Item, name string, d Direction, c Change) {
	item, ok := items[name]
	if !ok {
		item = Item{Name: name, Directions: map[Direction]float64{}}
	}
	item.Now, item.After, item.Directions[d] = item.Now+c.Now, item.After+c.After, item.Directions[d]+c.Now
	items[name] = item
}

// byCost returns the items that cost something, the most expensive first.
func byCost(items map[string]Item) []Item {
	sorted := slices.AppendSeq([]Item{}, maps.Values(items))
	slices.SortFunc(sorted, func(a, b Item) int { return cmp.Or(cmp.Compare(b.Now, a.Now), cmp.Compare(a.Name, b.Name)) })
	return slices.DeleteFunc(sorted, func(i Item) bool { return i.Now == 0 })
}
