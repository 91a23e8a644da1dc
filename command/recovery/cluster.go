package recovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/client/kafkaclient"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/recovery/restore"
	"github.com/walbridge/walbridge/server/backup/catalog"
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
	// checkSeesAllTopics fails unless the cluster is known to hide no topic from the client.
	checkSeesAllTopics(ctx context.Context) error
	// topicLists returns the brokers' values of topicListKeys.
	topicLists(ctx context.Context, brokers []int32) ([]string, error)
}

// NewCluster returns the cluster to which a client connects.
func NewCluster(client *kgo.Client) Cluster { return kafkaCluster{client} }

type kafkaCluster struct{ client *kgo.Client }

// clusterState is a snapshot of a cluster's metadata.
type clusterState struct {
	id string
	// liveBrokers are the brokers that the controller has not fenced.
	liveBrokers []int32
	// addresses are the advertised addresses of the live brokers.
	addresses  kadm.BrokerDetails
	partitions []partitionState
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

func (p partitionState) id() catalog.Partition {
	return catalog.Partition{Topic: p.Topic, ID: p.Partition, TopicID: p.topicID}
}

func (p partitionState) String() string { return p.id().String() }

// isEligible reports whether the partition can ever have had a backup.
func (p partitionState) isEligible() bool { return !catalog.IsKafkaTopic(p.Topic) }

var errNoCluster = errors.New("cannot query the cluster")

// describeWithin makes one attempt to describe the cluster. The error is errNoCluster unless the client lacks a permission.
func describeWithin(ctx context.Context, cluster Cluster, timeout time.Duration) (*clusterState, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	state, err := cluster.describe(ctx)
	if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, fmt.Errorf("%w: %w", errNoCluster, err)
	}
	return state, err
}

// awaitCluster describes the cluster until isReady returns nil. At the timeout, it returns the last reason.
func awaitCluster(ctx context.Context, cluster Cluster, isReady func(*clusterState) error) (*clusterState, error) {
	deadline := time.Now().Add(clusterTimeout)
	for {
		state, err := describeWithin(ctx, cluster, probeTimeout)
		if err == nil {
			err = isReady(state)
		}
		if err == nil {
			return state, nil
		}
		if time.Now().After(deadline) || errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, errOtherCluster) {
			return nil, err
		}
		if err := sleep.For(ctx, pollInterval); err != nil {
			return nil, err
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
	c := &clusterState{id: metadata.Cluster, liveBrokers: metadata.Brokers.NodeIDs(), addresses: metadata.Brokers}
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

// checkID accepts any cluster if id is empty.
func (c *clusterState) checkID(id string) error {
	if id != "" && c.id != id {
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
func (c *clusterState) lostPartitions(broker *restore.Broker) (lost []partitionState) {
	for _, p := range c.partitions {
		if len(p.Replicas) == 1 && p.isLostBy(broker) {
			lost = append(lost, p)
		}
	}
	return lost
}

// lostDuringReassignment returns the offline partitions whose only replica the broker has lost while a reassignment was adding
// others.
func (c *clusterState) lostDuringReassignment(broker *restore.Broker) (lost []partitionState) {
	for _, p := range c.partitions {
		hadOneReplica := len(p.adding) > 0 && len(p.Replicas) == len(p.adding)+1
		if hadOneReplica && p.Leader < 0 && p.isLostBy(broker) && !slices.Contains(p.adding, broker.ID) {
			lost = append(lost, p)
		}
	}
	return lost
}

// checkNoLeaderSince fails if one of the partitions, which were offline in an earlier state, has had a leader since.
func (c *clusterState) checkNoLeaderSince(offline []partitionState) error {
	leaderEpochs := map[catalog.Partition]int32{}
	for _, p := range offline {
		leaderEpochs[p.id()] = p.LeaderEpoch
	}
	for _, p := range c.partitions {
		leaderEpoch, wasOffline := leaderEpochs[p.id()]
		if wasOffline && p.LeaderEpoch != leaderEpoch {
			return fmt.Errorf("the old broker has led %s during the restore, so the restored logs may lack records: "+
				"stop the old broker, and run restore again", p)
		}
	}
	return nil
}

func (c *clusterState) hasReplicaOn(broker int32) bool {
	return slices.ContainsFunc(c.partitions, func(p partitionState) bool { return slices.Contains(p.Replicas, broker) })
}

// isOnlyBootstrapServer reports whether all addresses are the broker's own: its advertised one, or its port on localhost.
func (c *clusterState) isOnlyBootstrapServer(broker int32, addresses []string) bool {
	i := slices.IndexFunc(c.addresses, func(b kadm.BrokerDetail) bool { return b.NodeID == broker })
	if i < 0 {
		return false
	}
	var own []string
	for _, host := range []string{c.addresses[i].Host, "localhost", "127.0.0.1"} {
		own = append(own, net.JoinHostPort(host, fmt.Sprint(c.addresses[i].Port)))
	}
	return !slices.ContainsFunc(addresses, func(address string) bool { return !slices.Contains(own, strings.TrimSpace(address)) })
}

// checkSeesAllTopics succeeds only if the cluster has no authorizer. The ACLs prove nothing, because a custom authorizer can
// hide a topic for which it has none.
func (k kafkaCluster) checkSeesAllTopics(ctx context.Context) error {
	request := kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType = kmsg.ACLResourceTypeTopic
	request.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	request.Operation = kmsg.ACLOperationAny
	request.PermissionType = kmsg.ACLPermissionTypeAny
	response, err := request.RequestWith(ctx, k.client)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("describe the ACLs: %w", err)
	}
	return errors.New("it has an authorizer")
}

// topicLists needs DescribeConfigs on the cluster.
func (k kafkaCluster) topicLists(ctx context.Context, brokers []int32) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resources, err := kadm.NewClient(k.client).DescribeBrokerConfigs(ctx, brokers...)
	if err != nil {
		return nil, err
	}
	var lists []string
	for _, resource := range resources {
		if resource.Err != nil {
			return nil, resource.Err
		}
		for _, config := range resource.Configs {
			if !slices.Contains(topicListKeys, config.Key) {
				continue
			}
			if config.Sensitive {
				return nil, errors.New("a broker hides the value, because it does not run the agent")
			}
			lists = append(lists, config.MaybeValue())
		}
	}
	return lists, nil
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
