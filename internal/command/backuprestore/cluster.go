package backuprestore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/internal/kafkaclient"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/restore"
)

const (
	// clusterTimeout allows for a controller election, followed by the expiry of the lost broker's session.
	clusterTimeout = 2 * time.Minute
	// probeTimeout limits one attempt to describe the cluster.
	probeTimeout = 15 * time.Second
	// newClusterTimeout is the time for which a new broker waits for a cluster that may not exist yet.
	newClusterTimeout = 5 * time.Second
	pollInterval      = 500 * time.Millisecond
)

// Cluster is the part of a Kafka cluster that has survived.
type Cluster interface {
	describe(ctx context.Context) (*clusterState, error)
	// checkDescribeAccess fails if the client is not authorized to describe one of the topics. describe omits such topics.
	checkDescribeAccess(ctx context.Context, topics []string) error
}

// NewCluster returns the cluster to which a client connects.
func NewCluster(client *kgo.Client) Cluster { return kafkaCluster{client} }

type kafkaCluster struct{ client *kgo.Client }

// clusterState is a snapshot of a cluster's metadata.
type clusterState struct {
	id string
	// liveBrokers are the brokers that the controller has not fenced.
	liveBrokers []int32
	partitions  []partitionState
	// nextBrokerEpoch exceeds every broker epoch so far.
	nextBrokerEpoch int64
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

// awaitCluster describes the cluster until isReady returns nil. At the timeout, it returns the last reason.
func awaitCluster(ctx context.Context, cluster Cluster, isReady func(*clusterState) error) (*clusterState, error) {
	deadline := time.Now().Add(clusterTimeout)
	for {
		probeCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		state, err := cluster.describe(probeCtx)
		cancel()
		if err == nil {
			err = isReady(state)
		}
		if err == nil {
			return state, nil
		}
		if time.Now().After(deadline) || errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, errOtherCluster) {
			return nil, err
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return nil, errors.Join(ctx.Err(), err)
		}
	}
}

// describe combines the brokers' metadata with the controller's ongoing reassignments.
func (k kafkaCluster) describe(ctx context.Context) (*clusterState, error) {
	admin := kadm.NewClient(k.client)
	metadata, err := admin.Metadata(kadm.WithAuthorizedOps(ctx)) // This option bypasses the client's cache.
	if err != nil {
		return nil, fmt.Errorf("fetch cluster metadata: %w", kafkaclient.WithRemedy(err))
	}
	c := &clusterState{id: metadata.Cluster, liveBrokers: metadata.Brokers.NodeIDs()}
	c.nextBrokerEpoch, err = nextBrokerEpoch(ctx, k.client)
	if err != nil {
		return nil, fmt.Errorf("describe the KRaft quorum: %w", err)
	}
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

var errOtherCluster = errors.New("the bootstrap server belongs to another cluster")

func (c *clusterState) checkID(id string) error {
	if c.id != id {
		return fmt.Errorf("%w: its id is %s, not %s", errOtherCluster, c.id, id)
	}
	return nil
}

func (c *clusterState) checkOffline(broker int32) error {
	if slices.Contains(c.liveBrokers, broker) {
		return fmt.Errorf("broker %d is still in the cluster: stop it, or check node.id", broker)
	}
	return nil
}

// isLostBy reports whether the broker has a replica of the partition, but not in a formatted log directory.
func (p partitionState) isLostBy(broker *restore.Broker) bool {
	return slices.Contains(p.Replicas, broker.ID) && !broker.Has(p.String())
}

// lostPartitions returns the partitions whose only replica the broker has lost.
func (c *clusterState) lostPartitions(broker *restore.Broker) map[catalog.Partition]bool {
	lost := map[catalog.Partition]bool{}
	for _, p := range c.partitions {
		if len(p.Replicas) == 1 && p.isLostBy(broker) {
			lost[catalog.Partition{Topic: p.Topic, ID: p.Partition, TopicID: p.topicID}] = true
		}
	}
	return lost
}

// checkReplicated fails if the broker has lost a replica of an offline partition with other replicas. The restored broker
// would become leader with an empty log, and the followers would truncate theirs.
func (c *clusterState) checkReplicated(broker *restore.Broker) error {
	for _, p := range c.partitions {
		if len(p.Replicas) == 1 || !p.isOffline() || !p.isLostBy(broker) {
			continue
		}
		if len(p.adding) > 0 {
			return fmt.Errorf("%s has no leader and is being reassigned, so its new replicas may be "+
				"incomplete. Cancel the reassignment first: kafka-reassign-partitions.sh --cancel "+
				"--reassignment-json-file … --bootstrap-server …", p)
		}
		return fmt.Errorf("%s has no leader. If broker %d rejoined with an empty log, the other "+
			"replicas would truncate theirs and lose data. Elect one of them first: kafka-leader-election.sh "+
			"--election-type unclean --topic %s --partition %d --bootstrap-server …",
			p, broker.ID, p.Topic, p.Partition)
	}
	return nil
}

func (k kafkaCluster) checkDescribeAccess(ctx context.Context, topics []string) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would select all topics.
	for _, name := range topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := request.RequestWith(ctx, k.client)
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
	return 0, errors.New("the controller has no high watermark yet")
}
