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
		return nil, 0, fmt.Errorf("ask the cluster for its topics: %w", err)
	}
	if topics.Cluster != b.Cluster {
		return nil, 0, fmt.Errorf("the bootstrap server is of cluster %s, not %s", topics.Cluster, b.Cluster)
	}
	if slices.Contains(topics.Brokers.NodeIDs(), b.ID) {
		return nil, 0, fmt.Errorf("broker %d is still in the cluster: stop it, wait until its session has ended "+
			"(broker.session.timeout.ms, 9 s by default), and run this again", b.ID)
	}
	controller, epoch, err := b.controllers(ctx, client)
	if err != nil {
		return nil, 0, fmt.Errorf("ask the cluster for its controllers: %w", err)
	}
	if controller {
		return nil, 0, fmt.Errorf("broker %d is also a controller, whose metadata log is not stored: remove it from the controllers' "+
			"quorum, set process.roles=broker, and run this again", b.ID)
	}
	moving, err := kadm.NewClient(client).ListPartitionReassignments(ctx, topics.Topics.TopicsSet())
	if err != nil {
		return nil, 0, fmt.Errorf("ask the cluster for partitions that are being reassigned: %w", err)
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
		return fmt.Errorf("ask the cluster for topics: %w", err)
	}
	for _, t := range response.Topics {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code && t.Topic != nil {
			return fmt.Errorf("this client may not describe topic %s, which the broker may have had: allow it Describe on all topics",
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
				return nil, fmt.Errorf("%s-%d has no leader, and was being moved to brokers that may have only a part of it. Cancel "+
					"that first: kafka-reassign-partitions.sh --cancel --reassignment-json-file … --bootstrap-server …", t.Topic, p.Partition)
			case p.Leader < 0:
				return nil, fmt.Errorf("%s-%d has no leader. If broker %d came back without its log, the other replicas would "+
					"truncate theirs. Have one of them lead first: kafka-leader-election.sh --election-type unclean --topic %s "+
					"--partition %d --bootstrap-server …", t.Topic, p.Partition, b.ID, t.Topic, p.Partition)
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
		return false, 0, errors.New("they do not know the end of their log; try again")
	}
	return votes, end, nil
}
