// Package cluster describes a Kafka cluster as its admin protocol shows it. It only reads from the cluster, and needs no agent.
//
//   - [Describe] returns a [Cluster], with the brokers and the settings that matter for the cross-AZ bill.
//   - A [Sampler] returns the [Activity] between two samples: the growth of the logs, and what the groups have read.
//   - [Measure] samples for some time, and returns the sum as a [Load]. A [Coverage] tells what is missing from it.
package cluster

import (
	"cmp"
	"slices"

	"github.com/walbridge/walbridge/server/cost/costmodel"
)

// Cluster is a cluster as it was measured, or as it would be after some recommended actions.
type Cluster struct {
	// ID is Kafka's cluster id.
	ID string
	Platform
	// Brokers has the brokers that are online, by id.
	Brokers    map[int32]Broker
	Partitions []Partition
	// Routing has the routing of each topic, by name. A topic that is missing counts as [RoutingUnselected].
	Routing map[string]Routing
	// Topics has the configuration of each topic, by name. A topic that is missing has the zero value.
	Topics map[string]TopicConfig
	// DeniedConfigs lists the topics whose configuration the user is not authorized to read.
	DeniedConfigs []string
	// Offline lists the ids of the brokers that have replicas, but are not in Brokers.
	Offline     []int32
	Quotas      Quotas
	Assumptions Assumptions
}

// Platform describes what runs a cluster. The zero value stands for the operator's own hosts.
type Platform struct {
	// ManagedBy is the name of the managed service, such as "Amazon MSK", if it is known.
	ManagedBy         string `json:"managed_by,omitempty"`
	IsReplicationFree bool   `json:"free_replication,omitempty"`
	// ForbidsAgent is set if the brokers cannot load the agent.
	ForbidsAgent bool `json:"no_agent,omitempty"`
}

// ManagedPlatform returns the platform of a service that cannot load the agent, and does not charge for replication.
func ManagedPlatform(name string) Platform {
	return Platform{ManagedBy: name, IsReplicationFree: true, ForbidsAgent: true}
}

// Broker describes a broker that is online.
type Broker struct {
	// Host is the broker's advertised host name.
	Host string
	// Zone is the broker's broker.rack, or the zone to which walbridge.racks translates that rack. It is empty if the broker
	// has no rack.
	Zone string
	// IsRackTranslated is set if Zone differs from broker.rack.
	IsRackTranslated bool
	// HasAgent is set if the broker's agent counts its traffic.
	HasAgent bool
	Selector Selector
}

// Selector is the kind of a broker's replica.selector.class, which decides whether consumers can fetch from followers (KIP-392).
type Selector int

const (
	// SelectorUnknown means that the property could not be read.
	SelectorUnknown Selector = iota
	// SelectorNone means that the property is not set, so client.rack has no effect.
	SelectorNone
	// SelectorRackAware is Kafka's RackAwareReplicaSelector.
	SelectorRackAware
	// SelectorCustom is any other class.
	SelectorCustom
)

// TopicConfig is the part of a topic's configuration that affects the advice for its producers.
type TopicConfig struct {
	// MaxMessageBytes is the topic's max.message.bytes, or 0 if that is unknown.
	MaxMessageBytes int
	// IsRecompressed is set if the topic's compression.type is not "producer". The leader then stores the records with the
	// topic's codec, so the size of the log does not depend on the producers' codec.
	IsRecompressed bool
	// IsCompacted is set if the topic's cleanup.policy includes "compact".
	IsCompacted bool
}

// Partition describes the replicas and the load of a partition.
type Partition struct {
	Topic  string
	Number int32
	// Leader is the id of the broker that leads the partition.
	Leader int32
	// Replicas has the ids of all brokers with a replica, including the leader. The first is the preferred leader.
	Replicas []int32
	// Rate is the growth of the partition's log, in bytes per second.
	Rate float64
}

// Followers returns the ids of the brokers that have a replica of the partition, but do not lead it.
func (p Partition) Followers() []int32 {
	var followers []int32
	for _, id := range p.Replicas {
		if id != p.Leader {
			followers = append(followers, id)
		}
	}
	return followers
}

// Zones returns the zones of the brokers, sorted and without duplicates.
func (c Cluster) Zones() []string {
	var zones []string
	for _, broker := range c.Brokers {
		if broker.Zone != "" {
			zones = append(zones, broker.Zone)
		}
	}
	slices.Sort(zones)
	return slices.Compact(zones)
}

// BrokersWithoutRack returns the sorted ids of the brokers whose zone is unknown.
func (c Cluster) BrokersWithoutRack() []int32 {
	var ids []int32
	for id, broker := range c.Brokers {
		if broker.Zone == "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// SetZones replaces the racks of the brokers with the zones that the agents have reported, which are given by broker id.
// The two differ if walbridge.racks translates a rack. A broker without a reported zone keeps its rack.
func (c Cluster) SetZones(zones map[int32]string) {
	for id, broker := range c.Brokers {
		if zones[id] != "" && zones[id] != broker.Zone {
			broker.Zone = zones[id]
			broker.IsRackTranslated = true
			c.Brokers[id] = broker
		}
	}
}

// UnknownBrokers returns those of the given ids that are not in Brokers.
func (c Cluster) UnknownBrokers(ids []int32) []int32 {
	var unknown []int32
	for _, id := range ids {
		_, isKnown := c.Brokers[id]
		if !isKnown {
			unknown = append(unknown, id)
		}
	}
	return unknown
}

const (
	// defaultFetchers is Kafka's default for num.replica.fetchers.
	defaultFetchers = 1
)

// Assumptions are the inputs of the relay's estimate that do not come from the samples of the logs. They come from flags
// or from the agents. A field that is zero selects its default.
type Assumptions struct {
	// BatchSize is the mean size of a record batch, in bytes.
	BatchSize int
	// Fetchers is the brokers' num.replica.fetchers.
	Fetchers int
}

// WithDefaults returns the assumptions with each zero replaced by its default.
func (a Assumptions) WithDefaults() Assumptions {
	return Assumptions{
		BatchSize: cmp.Or(a.BatchSize, costmodel.DefaultBatchSize),
		Fetchers:  cmp.Or(a.Fetchers, defaultFetchers),
	}
}
