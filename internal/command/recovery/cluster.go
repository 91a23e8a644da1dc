package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/backup/catalog"
)

// clusterState is a snapshot of a cluster's metadata.
type clusterState struct {
	id         string
	partitions []partitionState
}

// partitionState is a partition's metadata and its ongoing reassignment, if any.
type partitionState struct {
	kadm.PartitionDetail
	topicID catalog.TopicID
	// adding are the replicas that the reassignment adds. Replicas includes them.
	adding []int32
}

func (p partitionState) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

func (p partitionState) isOffline() bool { return p.Leader < 0 }

// fetchMetadata returns the current metadata of a cluster that has lost a broker. It fails if the
// controller has not fenced that broker.
func fetchMetadata(ctx context.Context, client *kgo.Client, lostBroker int32) (kadm.Metadata, error) {
	metadata, err := kadm.NewClient(client).Metadata(kadm.WithAuthorizedOps(ctx)) // This option bypasses the client's cache.
	if err != nil {
		return kadm.Metadata{}, fmt.Errorf("fetch cluster metadata: %w", err)
	}
	if slices.Contains(metadata.Brokers.NodeIDs(), lostBroker) {
		return kadm.Metadata{}, fmt.Errorf("the broker is in the cluster: if broker %d has failed, stop it, wait for its session to expire "+
			"(broker.session.timeout.ms, 9 s by default), and retry", lostBroker)
	}
	return metadata, nil
}

// describeCluster combines the result of fetchMetadata with the controller's ongoing reassignments.
func describeCluster(ctx context.Context, client *kgo.Client, lostBroker int32) (*clusterState, error) {
	metadata, err := fetchMetadata(ctx, client, lostBroker)
	if err != nil {
		return nil, err
	}
	c := &clusterState{id: metadata.Cluster}
	admin := kadm.NewClient(client)
	reassignments, err := admin.ListPartitionReassignments(ctx, metadata.Topics.TopicsSet())
	if err != nil {
		return nil, fmt.Errorf("list partition reassignments: %w", err)
	}
	for _, t := range metadata.Topics.Sorted() {
		for _, detail := range t.Partitions.Sorted() {
			p := partitionState{PartitionDetail: detail, topicID: catalog.TopicID(t.ID)}
			reassignment, isReassigning := reassignments[t.Topic][p.Partition]
			if isReassigning {
				p.Replicas = reassignment.Replicas // The controller's list is more recent than a broker's metadata.
				p.adding = reassignment.AddingReplicas
			}
			c.partitions = append(c.partitions, p)
		}
	}
	return c, nil
}

// unreplicatedPartitions returns a broker's RF=1 partitions. It fails if one of its replicated partitions is offline:
// the restored broker would become leader with an empty log, and the followers would truncate theirs.
func (c *clusterState) unreplicatedPartitions(broker int32) (map[catalog.Partition]bool, error) {
	assigned := map[catalog.Partition]bool{}
	for _, p := range c.partitions {
		if !slices.Contains(p.Replicas, broker) {
			continue
		}
		switch {
		case len(p.Replicas) == 1:
			assigned[catalog.Partition{Topic: p.Topic, ID: p.Partition, TopicID: p.topicID}] = true
		case p.isOffline() && len(p.adding) > 0:
			return nil, fmt.Errorf("%s has no leader and is being reassigned, so its new replicas may be "+
				"incomplete. Cancel the reassignment first: kafka-reassign-partitions.sh --cancel "+
				"--reassignment-json-file … --bootstrap-server …", p)
		case p.isOffline():
			return nil, fmt.Errorf("%s has no leader. If broker %d rejoined with an empty log, the other "+
				"replicas would truncate theirs and lose data. Elect one of them first: kafka-leader-election.sh "+
				"--election-type unclean --topic %s --partition %d --bootstrap-server …",
				p, broker, p.Topic, p.Partition)
		}
	}
	return assigned, nil
}

// checkDescribeAccess fails if the client is not authorized to describe one of the topics. Kafka silently omits such
// topics from a full metadata response.
func checkDescribeAccess(ctx context.Context, client *kgo.Client, topics []string) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would select all topics.
	for _, name := range topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return fmt.Errorf("fetch topic metadata: %w", err)
	}
	for _, t := range response.Topics {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code && t.Topic != nil {
			return fmt.Errorf("not authorized to describe topic %s: grant this client Describe on all topics",
				*t.Topic)
		}
	}
	return nil
}

// nextBrokerEpoch returns the metadata log's high watermark. It exceeds every broker epoch so far, because a broker
// epoch is the offset of the broker's registration in that log.
func nextBrokerEpoch(ctx context.Context, client *kgo.Client) (int64, error) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	err = kerr.ErrorForCode(response.ErrorCode)
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			err = kerr.ErrorForCode(p.ErrorCode)
			if err == nil && p.HighWatermark > 0 {
				return p.HighWatermark, nil
			}
		}
	}
	if err != nil {
		return 0, err
	}
	return 0, errors.New("the controller has no high watermark yet; retry")
}
