// Package ledger turns the accounts of the brokers' agents into traffic by zone, topic and application. `walbridge
// savings` and `walbridge exporter` are views of it. It does no I/O.
package ledger

import (
	"cmp"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/library"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Direction is the kind of a request that carries records.
type Direction string

const (
	Produce   Direction = "produce"
	Replicate Direction = "replicate"
	Consume   Direction = "consume"
)

// Directions lists the directions in the order of a record's path.
var Directions = []Direction{Produce, Replicate, Consume}

var directions = map[walbridgev1.Direction]Direction{
	walbridgev1.Direction_DIRECTION_PRODUCE:   Produce,
	walbridgev1.Direction_DIRECTION_REPLICATE: Replicate,
	walbridgev1.Direction_DIRECTION_CONSUME:   Consume,
}

// Client is the instances of an application that use the same library.
type Client struct {
	Application
	Library library.Library
}

// Compare orders clients by application and library.
func (c Client) Compare(other Client) int {
	return cmp.Or(c.Application.Compare(other.Application), cmp.Compare(c.Library, other.Library))
}

// Key identifies the traffic between the brokers in one zone and their peers in another, or in the same one.
type Key struct {
	Direction Direction
	// BrokerZone and PeerZone are empty if they are unknown. The peers are clients or followers.
	BrokerZone, PeerZone string
	// IsDoubtful is set if the peers' addresses have a zone that other evidence contradicts. PeerZone is then empty.
	IsDoubtful bool
	// Topic is empty for the rest: the traffic that the agents do not list, and requests without any topic.
	Topic string
	// Client is zero for replication and for the rest.
	Client Client
}

// Rest returns the key under which this traffic counts if it is not listed.
func (k Key) Rest() Key {
	k.Topic = ""
	k.Client = Client{}
	return k
}

// IsUnknown reports whether a zone is unknown or doubtful.
func (k Key) IsUnknown() bool { return k.BrokerZone == "" || k.PeerZone == "" }

// IsCrossAZ reports whether the traffic is known to cross zones.
func (k Key) IsCrossAZ() bool { return !k.IsUnknown() && k.BrokerZone != k.PeerZone }

// ZonePair is the source and the destination of records.
type ZonePair struct{ From, To string }

// Zones returns the direction in which the records travel.
func (k Key) Zones() ZonePair {
	if k.Direction == Produce {
		return ZonePair{From: k.PeerZone, To: k.BrokerZone}
	}
	return ZonePair{From: k.BrokerZone, To: k.PeerZone}
}

// Compare orders keys, so that sums over them are reproducible.
func (k Key) Compare(other Key) int {
	order := cmp.Or(cmp.Compare(k.Topic, other.Topic), k.Client.Compare(other.Client), cmp.Compare(k.Direction, other.Direction),
		cmp.Compare(k.BrokerZone, other.BrokerZone), cmp.Compare(k.PeerZone, other.PeerZone))
	if order != 0 || k.IsDoubtful == other.IsDoubtful {
		return order
	}
	if k.IsDoubtful {
		return 1
	}
	return -1
}

// Counter is an index into [Counters]. walbridge.v1.TrafficCounters defines the counters.
type Counter int

const (
	RecordBytes Counter = iota
	AvoidedBytes
	ConfirmedBytes
	LeaderOnlyBytes
	ProtocolBytes
	Writes
	EncryptedWrites
	Batches
	MergeableBatches
	Records
	AcksAllBytes
	TransactionalBytes
	SampledBytes
	UnkeyedBytes
	ZstdSavedBytes
	GzipSavedBytes
	counterCount
)

// Counters holds amounts, or rates per second.
type Counters [counterCount]float64

func newCounters(c *walbridgev1.TrafficCounters) Counters {
	return Counters{
		RecordBytes:        float64(c.GetBytes()),
		AvoidedBytes:       float64(c.GetAvoidedBytes()),
		ConfirmedBytes:     float64(c.GetConfirmedBytes()),
		LeaderOnlyBytes:    float64(c.GetLeaderOnlyBytes()),
		ProtocolBytes:      float64(c.GetProtocolBytes()),
		Writes:             float64(c.GetWrites()),
		EncryptedWrites:    float64(c.GetEncryptedWrites()),
		Batches:            float64(c.GetBatches()),
		MergeableBatches:   float64(c.GetMergeableBatches()),
		Records:            float64(c.GetRecords()),
		AcksAllBytes:       float64(c.GetAcksAllBytes()),
		TransactionalBytes: float64(c.GetTransactionalBytes()),
		SampledBytes:       float64(c.GetSampledBytes()),
		UnkeyedBytes:       float64(c.GetUnkeyedBytes()),
		ZstdSavedBytes:     float64(c.GetCompressibleBytes()),
		GzipSavedBytes:     float64(c.GetGzipCompressibleBytes()),
	}
}

// Plus returns the sum of each counter.
func (c Counters) Plus(other Counters) Counters {
	for i := range c {
		c[i] += other[i]
	}
	return c
}

// Minus returns the difference of each counter.
func (c Counters) Minus(other Counters) Counters { return c.Plus(other.Times(-1)) }

// Times returns each counter multiplied by a factor.
func (c Counters) Times(factor float64) Counters {
	for i := range c {
		c[i] *= factor
	}
	return c
}

// Share returns one counter as a fraction of another, from 0 to 1. It is 0 if the whole is not positive.
func (c Counters) Share(part, whole Counter) float64 {
	if c[whole] <= 0 {
		return 0
	}
	return min(1, max(0, c[part]/c[whole]))
}

// Avoided returns the record bytes that stock Kafka would have sent across zones in this direction, but that stayed in
// their zone or went through a bucket.
func (c Counters) Avoided(d Direction) float64 {
	if d == Replicate {
		return c[ConfirmedBytes]
	}
	return c[AvoidedBytes]
}

// Traffic holds the counters of each key.
type Traffic map[Key]Counters

// Add adds to the counters of a key.
func (t Traffic) Add(key Key, c Counters) { t[key] = t[key].Plus(c) }

// ProducerShares holds each application's share of a topic's produced bytes, by topic. Replication is charged to the
// applications in these proportions.
type ProducerShares map[string]map[Application]float64

// ProducerShares returns the shares of the listed topics.
func (t Traffic) ProducerShares() ProducerShares {
	totals := map[string]float64{}
	for key, c := range t {
		if key.Direction == Produce {
			totals[key.Topic] += c[RecordBytes]
		}
	}
	shares := ProducerShares{}
	for key, c := range t {
		if key.Direction != Produce || key.Topic == "" || c[RecordBytes] <= 0 {
			continue
		}
		if shares[key.Topic] == nil {
			shares[key.Topic] = map[Application]float64{}
		}
		shares[key.Topic][key.Client.Application] += c[RecordBytes] / totals[key.Topic]
	}
	return shares
}

// Payers returns the applications that a key's traffic is charged to, with shares that add up to 1.
func (s ProducerShares) Payers(key Key) map[Application]float64 {
	switch {
	case key.Direction == Replicate && s[key.Topic] != nil:
		return s[key.Topic]
	case key.Direction == Replicate || key.Topic == "":
		return map[Application]float64{OtherApplications: 1}
	}
	return map[Application]float64{key.Client.Application: 1}
}
