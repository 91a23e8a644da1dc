package render_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/client/subnets"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/report/plan"
	"github.com/walbridge/walbridge/server/cost"
)

// example is an invented cluster, which the documentation shows too. It has one broker in each of three zones, and each broker
// leads a third of every topic.
type example struct {
	hasAgents   bool
	platform    cluster.Platform
	bucketClass cost.Class
	topics      []exampleTopic
	// racks has the client.rack that all instances of a consumer set, by the consumer's name.
	racks map[string]string
}

type exampleTopic struct {
	name string
	// rate is in bytes per second.
	rate        float64
	isCompacted bool
	producer    exampleProducer
	consumers   []exampleConsumer
}

type exampleProducer struct {
	name, library string
	// zone is empty if the producer runs in all zones.
	zone                  string
	unkeyed, compressible float64
}

// exampleConsumer has one instance in each zone, and each instance reads a third of every partition.
type exampleConsumer struct{ name, library, defaultClientID string }

const (
	java      = "apache-kafka-java 4.4.0"
	confluent = "confluent-kafka-python 2.16.2"
	franzGo   = "kgo v1.22.3"

	seconds    = 600
	batchBytes = 16_000
)

var zones = []string{"us-east-1a", "us-east-1b", "us-east-1c"}

func shop() example {
	javaConsumer := func(name string) exampleConsumer { return exampleConsumer{name, java, "consumer-" + name + "-1"} }
	archiver := exampleConsumer{"archiver", confluent, "rdkafka"}
	return example{topics: []exampleTopic{
		{
			name: "clicks", rate: 24e6, producer: exampleProducer{name: "web", library: java, unkeyed: 1},
			consumers: []exampleConsumer{javaConsumer("analytics"), javaConsumer("recommender"), archiver},
		},
		{
			name: "logs", rate: 15e6, producer: exampleProducer{name: "shipper", library: confluent, compressible: 0.7},
			consumers: []exampleConsumer{javaConsumer("indexer"), archiver},
		},
		{
			name: "media", rate: 9e6, producer: exampleProducer{name: "thumbnails", library: franzGo, zone: zones[0]},
			consumers: []exampleConsumer{{"moderation", franzGo, "kgo"}},
		},
		{
			name: "orders", rate: 2e6, producer: exampleProducer{name: "checkout", library: java},
			consumers: []exampleConsumer{javaConsumer("billing"), javaConsumer("analytics")},
		},
		{
			name: "catalog", rate: 0.2e6, isCompacted: true, producer: exampleProducer{name: "cdc", library: java},
			consumers: []exampleConsumer{javaConsumer("recommender")},
		},
	}}
}

func (e example) report(t *testing.T) *plan.Report {
	c := cluster.Cluster{ID: "example", Platform: e.platform, Brokers: map[int32]cluster.Broker{}, Topics: map[string]cluster.TopicConfig{}}
	load := cluster.Load{Duration: seconds * time.Second}
	activity := cluster.Activity{Seconds: seconds}
	first := map[int32]*walbridgev1.TrafficLedger{}
	second := map[int32]*walbridgev1.TrafficLedger{}
	for i, zone := range zones {
		id := int32(i)
		c.Brokers[id] = cluster.Broker{Zone: zone, HasAgent: e.hasAgents, Selector: cluster.SelectorNone}
		first[id] = &walbridgev1.TrafficLedger{}
		second[id] = &walbridgev1.TrafficLedger{Seconds: seconds, BrokerZones: map[int32]string{id: zone}}
		for _, topic := range e.topics {
			c.Topics[topic.name] = cluster.TopicConfig{IsCompacted: topic.isCompacted}
			flow := cluster.Flow{
				Topic: topic.name, Number: id, Leader: id, Replicas: []int32{id, (id + 1) % 3, (id + 2) % 3}, Bytes: topic.rate * seconds / 3,
			}
			load.Flows = append(load.Flows, flow)
			activity.Partitions = append(activity.Partitions, topic.activity(flow))
			second[id].Entries = append(second[id].Entries, topic.entries(zone, flow.Bytes)...)
		}
		for _, entry := range second[id].Entries {
			entry.Rack = e.racks[entry.ClientId]
		}
	}

	var traffic ledger.Measurement
	if e.hasAgents {
		traffic.AddPoll(ledger.Poll{Accounts: first})
		traffic.AddPoll(ledger.Poll{Accounts: second})
	} else {
		lookup, err := subnets.Parse("10.0.0.0/24=us-east-1a,10.0.1.0/24=us-east-1b,10.0.2.0/24=us-east-1c")
		require.NoError(t, err)
		traffic.AddInterval(ledger.Interval{Brokers: ledger.Estimate(c, activity, lookup)})
	}
	cloud, err := cost.ListPrices().Cloud("aws-us-east-1")
	require.NoError(t, err)
	return plan.NewReport(plan.Input{
		Cluster: c, Load: load, Traffic: &traffic, Cloud: cloud, BucketClass: e.bucketClass,
		End: time.Date(2026, 12, 31, 10, 10, 0, 0, time.UTC), Tools: plan.ToolOptions{Bootstrap: "broker-1:9092"},
	})
}

// activity returns what the admin protocol shows of one partition.
func (t exampleTopic) activity(flow cluster.Flow) cluster.PartitionActivity {
	activity := cluster.PartitionActivity{Flow: flow, Records: flow.Bytes / 1000}
	for _, consumer := range t.consumers {
		for i := range zones {
			member := cluster.Member{Group: consumer.name, ClientID: consumer.defaultClientID, Address: fmt.Sprintf("10.0.%d.7", i)}
			activity.Reads = append(activity.Reads, cluster.Read{Member: &member, Bytes: flow.Bytes / 3})
		}
	}
	return activity
}

// entries returns what the agent of a leader counts for one partition.
func (t exampleTopic) entries(leaderZone string, bytes float64) (entries []*walbridgev1.TrafficEntry) {
	add := func(direction walbridgev1.Direction, zone, client, library string, bytes float64) *walbridgev1.TrafficCounters {
		counters := &walbridgev1.TrafficCounters{Bytes: uint64(bytes), Batches: uint64(bytes / batchBytes), Records: uint64(bytes / 1000)}
		entries = append(entries, &walbridgev1.TrafficEntry{
			Direction: direction, Zone: zone, Topic: t.name, ClientId: client, Software: library, Counters: counters,
		})
		return counters
	}
	producerZones := slices.DeleteFunc(slices.Clone(zones), func(zone string) bool { return t.producer.zone != "" && t.producer.zone != zone })
	for _, zone := range producerZones {
		c := add(walbridgev1.Direction_DIRECTION_PRODUCE, zone, t.producer.name, t.producer.library, bytes/float64(len(producerZones)))
		c.AcksAllBytes = c.Bytes
		c.SampledBytes = c.Bytes
		c.UnkeyedBytes = uint64(float64(c.Bytes) * t.producer.unkeyed)
		c.CompressibleBytes = uint64(float64(c.Bytes) * t.producer.compressible)
		c.GzipCompressibleBytes = c.CompressibleBytes
	}
	for _, zone := range zones {
		if zone != leaderZone {
			add(walbridgev1.Direction_DIRECTION_REPLICATE, zone, "", "", bytes)
		}
		for _, consumer := range t.consumers {
			c := add(walbridgev1.Direction_DIRECTION_CONSUME, zone, consumer.name, consumer.library, bytes/3)
			if consumer.library == franzGo {
				c.LeaderOnlyBytes = c.Bytes
			}
		}
	}
	return entries
}
