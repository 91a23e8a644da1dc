package cluster

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/cost"
)

const (
	selectorClassKey       = "replica.selector.class"
	rackAwareSelectorClass = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
)

var priceLists = sync.OnceValue(cost.ListPrices)

// Describe returns the cluster's brokers, the settings of its topics, and its quotas. The result has no partitions yet; their
// load comes from [Measure].
func Describe(ctx context.Context, client *kgo.Client) (Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	metadata, err := kadm.NewClient(client).Metadata(ctx)
	if err != nil {
		return Cluster{}, err
	}
	cluster, err := newCluster(metadata)
	if err != nil {
		return Cluster{}, err
	}

	// The metadata lists only the brokers that are online, but the replicas of a partition include the offline brokers.
	var offline []int32
	metadata.Topics.EachPartition(func(partition kadm.PartitionDetail) {
		offline = append(offline, cluster.UnknownBrokers(partition.Replicas)...)
	})
	cluster.Offline = sortedSet(offline)

	err = describeTopics(ctx, client, &cluster, metadata.Topics)
	cluster.Quotas = describeQuotas(ctx, client)
	cluster.DescribeSelectors(ctx, client)
	return cluster, err
}

// DescribeBrokers returns a cluster that has only its ID, Platform and Brokers. The brokers' selectors are unknown.
func DescribeBrokers(ctx context.Context, client *kgo.Client) (Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	metadata, err := kadm.NewClient(client).BrokerMetadata(ctx)
	if err != nil {
		return Cluster{}, err
	}
	return newCluster(metadata)
}

func newCluster(metadata kadm.Metadata) (Cluster, error) {
	cluster := Cluster{ID: metadata.Cluster, Brokers: map[int32]Broker{}}
	for _, described := range metadata.Brokers {
		broker := Broker{Host: described.Host}
		if described.Rack != nil {
			broker.Zone = *described.Rack
		}
		cluster.Brokers[described.NodeID] = broker

		service, isManaged := priceLists().Managed(broker.Host)
		if isManaged && strings.Contains(broker.Host, ".kafka-serverless.") {
			return Cluster{}, errors.New("MSK Serverless is not supported, because it shows neither the zones of its brokers nor " +
				"the sizes of its logs")
		}
		if isManaged {
			cluster.Platform = ManagedPlatform(service.Name)
		}
	}
	return cluster, nil
}

// DescribeSelectors sets the Selector of each broker. That needs DescribeConfigs on the cluster. After a failure, a broker's
// selector is [SelectorUnknown].
func (c Cluster) DescribeSelectors(ctx context.Context, client *kgo.Client) {
	ctx, cancel := context.WithTimeout(ctx, optionalTimeout)
	defer cancel()
	var mu sync.Mutex // It guards c.Brokers.
	var requests sync.WaitGroup
	for id, broker := range maps.Clone(c.Brokers) {
		requests.Go(func() {
			broker.Selector = describeSelector(ctx, client, id)
			mu.Lock()
			defer mu.Unlock()
			c.Brokers[id] = broker
		})
	}
	requests.Wait()
}

func describeSelector(ctx context.Context, client *kgo.Client, broker int32) Selector {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		ResourceName: strconv.Itoa(int(broker)),
		ConfigNames:  []string{selectorClassKey},
	}}
	response, err := request.RequestWith(ctx, client.Broker(int(broker)))
	if err != nil || len(response.Resources) == 0 {
		return SelectorUnknown
	}
	for _, setting := range response.Resources[0].Configs { // An error leaves this list empty.
		switch {
		case setting.Name != selectorClassKey:
		case setting.Value == nil || *setting.Value == "":
			return SelectorNone
		case *setting.Value == rackAwareSelectorClass:
			return SelectorRackAware
		default:
			return SelectorCustom
		}
	}
	return SelectorUnknown
}
