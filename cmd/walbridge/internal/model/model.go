// Package model describes a Kafka cluster: its brokers, their zones, and the placement and load of its partitions. The
// bill, the plan and the estimate for the relay all use this one description.
package model

import (
	"cmp"
	"slices"

	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

// Cluster is a measured cluster, or one that a plan has changed.
type Cluster struct {
	ID         string
	Brokers    map[int32]Broker
	Partitions []Partition
	// Routing has the routing of each topic. A topic that is missing counts as RoutingUnselected.
	Routing map[string]Routing
	// Topics has the configuration of each topic. A topic that is missing has the zero value.
	Topics map[string]TopicConfig
	// DeniedConfigs lists the topics whose configuration the user is not authorized to read.
	DeniedConfigs []string
	// Offline lists the brokers that have replicas but are not in Brokers.
	Offline     []int32
	Quotas      Quotas
	Assumptions Assumptions
}

// Broker holds a broker's advertised host and its zone. The zone is its broker.rack, unless walbridge.racks translates
// that. It is empty if the broker has no rack.
type Broker struct {
	Host, Zone string
	// IsRackTranslated is set if the zone differs from broker.rack.
	IsRackTranslated bool
}

// TopicConfig is the part of a topic's configuration that limits the advice for its producers.
type TopicConfig struct {
	// MaxMessageBytes is max.message.bytes, or 0 if that is unknown.
	MaxMessageBytes int
	// IsRecompressed is set if compression.type is not "producer". The log's size is then independent of the producers' codec.
	IsRecompressed bool
}

// Partition holds a partition's replicas, and the growth of its log in bytes per second.
type Partition struct {
	Topic          string
	Number, Leader int32
	Replicas       []int32
	Rate           float64
}

// Zones returns the distinct zones of the brokers in sorted order.
func (c Cluster) Zones() (names []string) {
	for _, b := range c.Brokers {
		if b.Zone != "" {
			names = append(names, b.Zone)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// SetZones replaces the racks of the brokers with the zones that an agent has reported.
func (c Cluster) SetZones(zones map[int32]string) {
	for id, b := range c.Brokers {
		if zones[id] != "" && zones[id] != b.Zone {
			b.Zone = zones[id]
			b.IsRackTranslated = true
			c.Brokers[id] = b
		}
	}
}

// UnknownBrokers returns the IDs that are not in Brokers.
func (c Cluster) UnknownBrokers(ids []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool {
		_, ok := c.Brokers[id]
		return ok
	})
}

// Assumptions describe what the admin protocol does not expose. Zero values select the defaults.
type Assumptions struct {
	// BatchSize is the mean size of a record batch in bytes, and Fetchers is num.replica.fetchers.
	BatchSize int `json:"batch_size"`
	Fetchers  int `json:"replica_fetchers"`
	// BurstFactor is the rate during short bursts, relative to the mean rate.
	BurstFactor float64 `json:"burst_factor"`
}

// WithDefaults returns the assumptions without zero values.
func (a Assumptions) WithDefaults() Assumptions {
	return Assumptions{
		BatchSize:   cmp.Or(a.BatchSize, inlinepolicy.DefaultBatchSize),
		Fetchers:    cmp.Or(a.Fetchers, 1),
		BurstFactor: cmp.Or(a.BurstFactor, 1),
	}
}
