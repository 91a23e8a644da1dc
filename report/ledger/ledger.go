// Package ledger has a cluster's traffic by direction, zone, topic and application. It does no I/O.
//
// The traffic of a broker comes from one of two sources. If the broker runs the agent, its traffic is measured. Otherwise,
// [Estimate] derives its traffic from the growth of the logs and from the consumer groups.
//
// Each agent counts the traffic of its broker from the time at which the broker started. An account is a snapshot of
// those counters (walbridge.v1.TrafficLedger), and has two lists:
//
//   - The totals have no topic and no client. They are exact.
//   - The entries divide the totals by topic and client. An agent keeps only its largest entries, and evicts the others.
//
// Traffic that has an entry is called listed. The part of a total that no entry explains is called the rest.
//
// A [Meter] takes a [Poll] of both sources, and returns the [Traffic] since the previous poll. `walbridge exporter` adds that
// traffic to its metrics. `walbridge savings` uses a [Measurement], which sums the traffic of many polls, and separates the
// rates from one-time traffic.
//
// The agents keep complete client ids, and this package groups them into applications, because the rules for that change more
// often than brokers restart. Clients without a reliable zone are spread evenly over the zones. Leaving them out would show a
// known cost as zero.
package ledger

import (
	"cmp"
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/report/library"
)

// Direction is one of the three ways in which a record travels over the network.
type Direction string

const (
	// Produce is the traffic from a producer to a leader.
	Produce Direction = "produce"
	// Replicate is the traffic from a leader to a follower.
	Replicate Direction = "replicate"
	// Consume is the traffic from a broker to a consumer.
	Consume Direction = "consume"
)

// Directions lists the directions in the order of a record's path.
var Directions = []Direction{Produce, Replicate, Consume}

// directionsByProto translates the directions in an account.
var directionsByProto = map[walbridgev1.Direction]Direction{
	walbridgev1.Direction_DIRECTION_PRODUCE:   Produce,
	walbridgev1.Direction_DIRECTION_REPLICATE: Replicate,
	walbridgev1.Direction_DIRECTION_CONSUME:   Consume,
}

// Client stands for all instances of an application that use the same library, in the same version. Advice is given per
// client, because the names of the settings depend on the library.
type Client struct {
	Application
	Library library.Library
	// IsConnectTask is set if the client belongs to a task of Kafka Connect, whose settings need a prefix.
	IsConnectTask bool
}

func newClient(application Application, used library.Library, clientID string) Client {
	isConnectTask := strings.HasPrefix(clientID, "connector-consumer-") || strings.HasPrefix(clientID, "connector-producer-")
	return Client{Application: application, Library: used, IsConnectTask: isConnectTask && used.IsJava()}
}

// Compare orders clients by application, and then by library.
func (c Client) Compare(other Client) int {
	return cmp.Or(
		c.Application.Compare(other.Application),
		cmp.Compare(c.Library, other.Library),
		compareBools(c.IsConnectTask, other.IsConnectTask),
	)
}

// Key identifies one kind of traffic between the brokers of one zone and their peers. A peer is the other end of a
// broker's connection: a producer, a follower or a consumer.
type Key struct {
	Direction Direction
	// BrokerZone is the zone of the brokers that counted the traffic. It is empty if it is unknown.
	BrokerZone string
	// PeerZone is the zone of the peers. It is empty if it is unknown or doubtful, until [Traffic.Billable] spreads the clients.
	PeerZone string
	// Spread is set if the clients' zone is doubtful. [Traffic.Billable] also sets it if their zone is unknown.
	Spread Spread
	// Rack is the consumers' client.rack, or "" if they have none. It is untrusted.
	Rack string
	// IsEstimated is set if the traffic comes from [Estimate], and not from an agent.
	IsEstimated bool
	// Topic is empty for the rest, which includes the requests that name no topic.
	Topic string
	// Client is the zero value for replication and for the rest.
	Client Client
}

// Rest returns the key of the rest that has the same direction and zones.
func (k Key) Rest() Key {
	k.Topic = ""
	k.Client = Client{}
	k.Rack = ""
	return k
}

// IsListed reports whether the traffic has a topic, and so is not the rest.
func (k Key) IsListed() bool { return k.Topic != "" }

// HasUnknownZone reports whether the zone of the brokers or of the peers is empty.
func (k Key) HasUnknownZone() bool { return k.BrokerZone == "" || k.PeerZone == "" }

// IsCrossAZ reports whether the traffic is known to cross zones.
func (k Key) IsCrossAZ() bool { return !k.HasUnknownZone() && k.BrokerZone != k.PeerZone }

// HasWrongRack reports whether the consumers' client.rack contradicts the subnet of their address. PeerZone is then the zone of
// the subnet.
func (k Key) HasWrongRack() bool {
	return k.Rack != "" && k.PeerZone != "" && k.Spread == NotSpread && k.Rack != k.PeerZone
}

// ZonePair is the source and the destination of records.
type ZonePair struct{ From, To string }

// Zones returns the zone that the records leave, and the zone that they reach.
func (k Key) Zones() ZonePair {
	if k.Direction == Produce {
		return ZonePair{From: k.PeerZone, To: k.BrokerZone}
	}
	return ZonePair{From: k.BrokerZone, To: k.PeerZone}
}

// Compare orders keys. A floating-point sum depends on the order of its terms, so sorting the keys makes a sum over them
// reproducible.
func (k Key) Compare(other Key) int {
	return cmp.Or(
		cmp.Compare(k.Topic, other.Topic),
		k.Client.Compare(other.Client),
		cmp.Compare(k.Direction, other.Direction),
		cmp.Compare(k.BrokerZone, other.BrokerZone),
		cmp.Compare(k.PeerZone, other.PeerZone),
		cmp.Compare(k.Spread, other.Spread),
		cmp.Compare(k.Rack, other.Rack),
		compareBools(k.IsEstimated, other.IsEstimated),
	)
}

// compareBools orders false before true.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// Traffic holds the counters of each key.
type Traffic map[Key]Counters

// Add increases the counters of a key.
func (t Traffic) Add(key Key, counters Counters) { t[key] = t[key].Plus(counters) }

// AddAll increases the counters of every key in the other traffic.
func (t Traffic) AddAll(other Traffic) {
	for key, counters := range other {
		t.Add(key, counters)
	}
}

// ProducerShares maps a topic to the fraction of its record bytes that each application has produced. A topic's
// replication is charged to the applications in these proportions.
type ProducerShares map[string]map[Application]float64

// ProducerShares returns the shares of every listed topic that has received records.
func (t Traffic) ProducerShares() ProducerShares {
	bytesByTopic := map[string]float64{}
	for key, counters := range t {
		if key.Direction == Produce {
			bytesByTopic[key.Topic] += counters[RecordBytes]
		}
	}
	shares := ProducerShares{}
	for key, counters := range t {
		if key.Direction != Produce || !key.IsListed() || counters[RecordBytes] <= 0 {
			continue
		}
		if shares[key.Topic] == nil {
			shares[key.Topic] = map[Application]float64{}
		}
		shares[key.Topic][key.Client.Application] += counters[RecordBytes] / bytesByTopic[key.Topic]
	}
	return shares
}

// Payers returns the applications that a key's traffic is charged to, each with its fraction. The fractions add up to 1.
// A client pays for its own traffic, and a topic's producers pay for its replication. Traffic without a known client or
// producer is charged to [OtherApplications].
func (s ProducerShares) Payers(key Key) map[Application]float64 {
	if key.Direction == Replicate && s[key.Topic] != nil {
		return s[key.Topic]
	}
	if key.Direction == Replicate || !key.IsListed() {
		return map[Application]float64{OtherApplications: 1}
	}
	return map[Application]float64{key.Client.Application: 1}
}
