// Package fakekafka fakes Kafka's admin APIs for a cluster whose logs grow at constant rates.
package fakekafka

import (
	"crypto/sha256"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Config describes the cluster.
type Config struct {
	// Racks holds each broker's rack, indexed by broker ID. An empty string leaves it unset.
	Racks []string
	// Topics maps each topic to its throughput in bytes per second, in 1,000-byte records. Each broker leads one
	// partition, and the next two brokers are its followers.
	Topics map[string]float64
	// TopicConfigs has the configuration overrides of each topic.
	TopicConfigs map[string]map[string]string
	// DeniedConfigs lists the topics for which DescribeConfigs fails authorization.
	DeniedConfigs []string
	// DeniedTopics lists the topics that are omitted from the metadata, as without the Describe permission.
	DeniedTopics []string
	// Offline lists the brokers that are omitted from the metadata. Their next follower leads their partitions.
	Offline []int32
	// DenyLogDirs makes DescribeLogDirs return an empty response, as for an unauthorized client.
	DenyLogDirs bool
	// Groups has the consumer groups.
	Groups []Group
	// SelectorClass is the brokers' replica.selector.class.
	SelectorClass string
	// Clients, if set, gives every broker an agent. It counts these entries, whose bytes are per second.
	Clients []*walbridgev1.TrafficEntry
}

// Start starts the cluster with empty logs.
func Start(c Config, opts ...kfake.Opt) (*kfake.Cluster, error) {
	cluster, err := kfake.NewCluster(append(opts, kfake.NumBrokers(len(c.Racks)), kfake.ClusterID("fake"))...)
	if err != nil {
		return nil, err
	}
	f := fake{Config: c, cluster: cluster, start: time.Now()}
	handlers := map[int16]func(kmsg.Request) kmsg.Response{
		kmsg.Metadata.Int16(): f.metadata, kmsg.ListOffsets.Int16(): f.listOffsets, kmsg.DescribeLogDirs.Int16(): f.describeLogDirs,
		kmsg.DescribeConfigs.Int16(): f.configs, kmsg.DescribeCluster.Int16(): f.account,
		kmsg.ListGroups.Int16(): f.listGroups, kmsg.DescribeGroups.Int16(): f.describeGroups,
		kmsg.ConsumerGroupDescribe.Int16(): f.describeConsumerGroups, kmsg.ShareGroupDescribe.Int16(): f.describeShareGroups,
		kmsg.StreamsGroupDescribe.Int16(): f.describeStreamsGroups,
		kmsg.OffsetFetch.Int16():          f.fetchOffsets, kmsg.DescribeShareGroupOffsets.Int16(): f.fetchShareOffsets,
	}
	if slices.ContainsFunc(c.Groups, func(g Group) bool { return g.Type == "streams" }) { // kfake does not advertise their request.
		handlers[kmsg.ApiVersions.Int16()] = func(r kmsg.Request) kmsg.Response {
			response := r.ResponseKind().(*kmsg.ApiVersionsResponse)
			for key := range handlers {
				response.ApiKeys = append(response.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MaxVersion: kmsg.RequestForKey(key).MaxVersion()})
			}
			return response
		}
	}
	for key, handle := range handlers {
		cluster.ControlKey(key, func(r kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			return handle(r), nil, true
		})
	}
	return cluster, nil
}

type fake struct {
	Config
	cluster *kfake.Cluster
	start   time.Time
}

// size returns the current size of each of the topic's partitions.
func (f *fake) size(topic string) int64 {
	return int64(f.Topics[topic] * time.Since(f.start).Seconds() / float64(len(f.Racks)))
}

// end returns the current end offset of each of the topic's partitions.
func (f *fake) end(topic string) int64 { return f.size(topic) / 1000 }

func topicID(name string) [16]byte {
	hash := sha256.Sum256([]byte(name))
	return [16]byte(hash[:16])
}

func (f *fake) broker(id int) kmsg.MetadataResponseBroker {
	host, port, _ := net.SplitHostPort(f.cluster.ListenAddrs()[id])
	number, _ := strconv.Atoi(port)
	b := kmsg.MetadataResponseBroker{NodeID: int32(id), Host: host, Port: int32(number)}
	if f.Racks[id] != "" {
		b.Rack = &f.Racks[id]
	}
	return b
}

func (f *fake) metadata(r kmsg.Request) kmsg.Response {
	request := r.(*kmsg.MetadataRequest)
	response := request.ResponseKind().(*kmsg.MetadataResponse)
	response.ClusterID = new("fake")
	brokers := int32(len(f.Racks))
	for id := range f.Racks {
		b := f.broker(id)
		if !slices.Contains(f.Offline, b.NodeID) {
			response.Brokers = append(response.Brokers, b)
		}
	}
	for name := range f.Topics {
		wanted := func(t kmsg.MetadataRequestTopic) bool {
			return t.TopicID == topicID(name) || t.Topic != nil && *t.Topic == name
		}
		isRequested := request.Topics == nil || slices.ContainsFunc(request.Topics, wanted)
		if !isRequested || slices.Contains(f.DeniedTopics, name) {
			continue
		}
		t := kmsg.NewMetadataResponseTopic()
		t.Topic, t.TopicID = &name, topicID(name)
		for p := range brokers {
			partition := kmsg.NewMetadataResponseTopicPartition()
			partition.Partition, partition.Leader = p, p
			if slices.Contains(f.Offline, p) {
				partition.Leader = (p + 1) % brokers
			}
			for i := range min(3, brokers) {
				partition.Replicas = append(partition.Replicas, (p+i)%brokers)
			}
			partition.ISR = partition.Replicas
			t.Partitions = append(t.Partitions, partition)
		}
		response.Topics = append(response.Topics, t)
	}
	return response
}

func (f *fake) configs(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
	for _, resource := range r.(*kmsg.DescribeConfigsRequest).Resources {
		t := kmsg.NewDescribeConfigsResponseResource()
		t.ResourceType, t.ResourceName = resource.ResourceType, resource.ResourceName
		if slices.Contains(f.DeniedConfigs, t.ResourceName) {
			t.ErrorCode = kerr.TopicAuthorizationFailed.Code
		}
		if t.ResourceType == kmsg.ConfigResourceTypeBroker {
			t.Configs = append(t.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: "replica.selector.class", Value: &f.SelectorClass})
		}
		for name, value := range f.TopicConfigs[t.ResourceName] {
			t.Configs = append(t.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
		}
		response.Resources = append(response.Resources, t)
	}
	return response
}

func (f *fake) listOffsets(r kmsg.Request) kmsg.Response {
	request := r.(*kmsg.ListOffsetsRequest)
	response := request.ResponseKind().(*kmsg.ListOffsetsResponse)
	for _, topic := range request.Topics {
		t := kmsg.NewListOffsetsResponseTopic()
		t.Topic = topic.Topic
		for _, partition := range topic.Partitions {
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Partition, p.Offset = partition.Partition, f.end(topic.Topic)
			t.Partitions = append(t.Partitions, p)
		}
		response.Topics = append(response.Topics, t)
	}
	return response
}

func (f *fake) describeLogDirs(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.DescribeLogDirsResponse)
	if f.DenyLogDirs {
		return response
	}
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = "/kafka"
	for name := range f.Topics {
		t := kmsg.NewDescribeLogDirsResponseDirTopic()
		t.Topic = name
		for p := range f.Racks {
			partition := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
			partition.Partition, partition.Size = int32(p), f.size(name)
			t.Partitions = append(t.Partitions, partition)
		}
		dir.Topics = append(dir.Topics, t)
	}
	response.Dirs = append(response.Dirs, dir)
	return response
}

func (f *fake) account(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.DescribeClusterResponse)
	account := &walbridgev1.TrafficLedger{Seconds: time.Since(f.start).Seconds(), BrokerZones: map[int32]string{}}
	for id, rack := range f.Racks {
		account.BrokerZones[int32(id)] = rack
	}
	for i, e := range f.Clients {
		e = proto.CloneOf(e)
		e.Id, e.Counters.Bytes = uint64(i), uint64(float64(e.Counters.Bytes)*account.Seconds)
		account.Entries = append(account.Entries, e)
	}
	if field, err := proto.Marshal(&walbridgev1.AgentResponse{Ledger: account}); err == nil && f.Clients != nil {
		response.UnknownTags.Set(1176, field)
	}
	return response
}
