package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/catalog"
)

// LostPartitions asks the cluster which partitions have the broker as their only replica. It fails if the broker must not come back
// with nothing else: if it still runs, if it is also a controller, whose metadata log nobody stores, or if it was the last
// one in sync of a partition with several replicas. It also returns a broker epoch above those of all starts of brokers so far.
func (b *Broker) LostPartitions(ctx context.Context, client *kgo.Client) (_ map[catalog.Partition]bool, epoch int64, err error) {
	topics, err := kadm.NewClient(client).Metadata(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("fetch cluster metadata: %w", err)
	}
	if topics.Cluster != b.Cluster {
		return nil, 0, fmt.Errorf("the bootstrap server belongs to cluster %s, not %s", topics.Cluster, b.Cluster)
	}
	if slices.Contains(topics.Brokers.NodeIDs(), b.ID) {
		return nil, 0, fmt.Errorf("broker %d is still in the cluster: stop it, wait for its session to expire "+
			"(broker.session.timeout.ms, 9 s by default), and retry", b.ID)
	}
	controller, epoch, err := b.controllers(ctx, client)
	if err != nil {
		return nil, 0, fmt.Errorf("describe the KRaft quorum: %w", err)
	}
	if controller {
		return nil, 0, fmt.Errorf("broker %d is also a controller, and the metadata log is not backed up: "+
			"remove it from the KRaft quorum, set process.roles=broker, and retry", b.ID)
	}
	moving, err := kadm.NewClient(client).ListPartitionReassignments(ctx, topics.Topics.TopicsSet())
	if err != nil {
		return nil, 0, fmt.Errorf("list partition reassignments: %w", err)
	}
	assigned, err := b.assigned(topics.Topics, moving)
	return assigned, epoch, err
}

// CheckDescribeAccess fails if the client may not describe one of the topics. Kafka leaves those out when it lists all topics, so Assigned
// does not know their partitions.
func CheckDescribeAccess(ctx context.Context, client *kgo.Client, topics []string) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would be all.
	for _, name := range topics {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = &name
		request.Topics = append(request.Topics, topic)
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

// assigned returns the partitions that have the broker as their only replica. It fails if another one has no leader without the
// broker. The broker would lead it again, with an empty log, and its other replicas would truncate everything they have.
func (b *Broker) assigned(topics kadm.TopicDetails, moving kadm.ListPartitionReassignmentsResponses) (map[catalog.Partition]bool, error) {
	assigned := map[catalog.Partition]bool{}
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			switch {
			case !slices.Contains(p.Replicas, b.ID):
			case len(p.Replicas) == 1:
				assigned[catalog.Partition{Topic: t.Topic, ID: p.Partition, TopicID: catalog.TopicID(t.ID)}] = true
			case p.Leader < 0 && len(moving[t.Topic][p.Partition].AddingReplicas) > 0:
				return nil, fmt.Errorf("%s-%d has no leader and is being reassigned, so its new replicas may be "+
					"incomplete. Cancel the reassignment first: kafka-reassign-partitions.sh --cancel "+
					"--reassignment-json-file … --bootstrap-server …", t.Topic, p.Partition)
			case p.Leader < 0:
				return nil, fmt.Errorf("%s-%d has no leader. If broker %d rejoined with an empty log, the other "+
					"replicas would truncate theirs and lose data. Elect one of them first: kafka-leader-election.sh "+
					"--election-type unclean --topic %s --partition %d --bootstrap-server …",
					t.Topic, p.Partition, b.ID, t.Topic, p.Partition)
			}
		}
	}
	return assigned, nil
}

// controllers reports whether the broker votes for controllers, and returns the end of their log. A broker's epoch is the offset there at
// which it was registered.
func (b *Broker) controllers(ctx context.Context, client *kgo.Client) (votes bool, end int64, err error) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = "__cluster_metadata"
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return false, 0, err
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return false, 0, err
			}
			end = p.HighWatermark
			votes = slices.ContainsFunc(p.CurrentVoters, func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
				return v.ReplicaID == b.ID
			})
		}
	}
	if end <= 0 { // A controller that was just elected does not know it yet.
		return false, 0, errors.New("the controller has no high watermark yet; retry")
	}
	return votes, end, nil
}
