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

// LostPartitions returns the broker's RF=1 partitions and a broker epoch higher than any assigned so far.
//
// It fails if a restore is unsafe: the broker is still running, is also a KRaft controller (the metadata log is not
// backed up), or was the last ISR member of a replicated partition.
func (b *Broker) LostPartitions(
	ctx context.Context, client *kgo.Client,
) (_ map[catalog.Partition]bool, epoch int64, err error) {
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
	controller, epoch, err := b.describeQuorum(ctx, client)
	if err != nil {
		return nil, 0, fmt.Errorf("describe the KRaft quorum: %w", err)
	}
	if controller {
		return nil, 0, fmt.Errorf("broker %d is also a controller, and the metadata log is not backed up: "+
			"remove it from the KRaft quorum, set process.roles=broker, and retry", b.ID)
	}
	reassignments, err := kadm.NewClient(client).ListPartitionReassignments(ctx, topics.Topics.TopicsSet())
	if err != nil {
		return nil, 0, fmt.Errorf("list partition reassignments: %w", err)
	}
	assigned, err := b.unreplicatedPartitions(topics.Topics, reassignments)
	return assigned, epoch, err
}

// CheckDescribeAccess fails if the client is not authorized to describe one of the topics. Kafka silently omits such
// topics from a full metadata response, so LostPartitions would miss them.
func CheckDescribeAccess(ctx context.Context, client *kgo.Client, topics []string) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would select all topics.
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

// unreplicatedPartitions returns the broker's RF=1 partitions. It fails if one of its replicated partitions is offline:
// the broker would become leader with an empty log, and the followers would truncate theirs.
func (b *Broker) unreplicatedPartitions(
	topics kadm.TopicDetails, reassignments kadm.ListPartitionReassignmentsResponses,
) (map[catalog.Partition]bool, error) {
	assigned := map[catalog.Partition]bool{}
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			switch {
			case !slices.Contains(p.Replicas, b.ID):
			case len(p.Replicas) == 1:
				assigned[catalog.Partition{Topic: t.Topic, ID: p.Partition, TopicID: catalog.TopicID(t.ID)}] = true
			case p.Leader < 0 && len(reassignments[t.Topic][p.Partition].AddingReplicas) > 0:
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

// describeQuorum reports whether the broker is a KRaft voter, and returns the metadata log's high watermark. A broker
// epoch is the offset of the broker's registration in that log.
func (b *Broker) describeQuorum(ctx context.Context, client *kgo.Client) (isVoter bool, end int64, err error) {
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
			for _, voter := range p.CurrentVoters {
				isVoter = isVoter || voter.ReplicaID == b.ID
			}
		}
	}
	if end <= 0 { // The controller was just elected.
		return false, 0, errors.New("the controller has no high watermark yet; retry")
	}
	return isVoter, end, nil
}
