package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// Clients decide how many groups there are, and write most of what a coordinator returns about them. These constants and
// maxSampleBytes limit the memory that this can take.
const (
	maxParallelCoordinators = 4
	maxGroupResponseBytes   = 8 << 20
	groupsPerRequest        = 50
)

// firstVersionWithRack is the first version of a classic member's subscription that has its client.rack (KIP-881).
const firstVersionWithRack = 3

// coordinator queries the groups of one broker. It does not use kadm, which discards the rest of a response after the first
// authorization failure, and whose client would remember every group id.
type coordinator struct {
	broker *kgo.Broker
	sample *sample
}

// Request implements [kmsg.Requestor]. It retries, because the client closes the connection after a response that is too large.
func (c coordinator) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return c.broker.RetriableRequest(ctx, request)
}

// sampleGroups passes the groups of each broker that has returned its logs to the counter.
func sampleGroups(ctx context.Context, client *kgo.Client, s *sample, counter *readCounter) {
	var requests errgroup.Group
	requests.SetLimit(maxParallelCoordinators)
	for _, broker := range s.brokers {
		if s.failures[broker.NodeID] != nil {
			continue
		}
		requests.Go(func() error {
			// The size of a response can be limited only for a whole client, and the metadata needs a higher limit.
			limited, err := kgo.NewClient(append(slices.Clone(client.Opts()),
				kgo.SeedBrokers(net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))),
				kgo.BrokerMaxReadBytes(maxGroupResponseBytes), kgo.FetchMaxBytes(maxGroupResponseBytes))...)
			if err == nil {
				defer limited.Close()
				err = coordinator{broker: limited.SeedBrokers()[0], sample: s}.readAll(ctx, counter)
			}
			if err != nil {
				counter.addFailedBroker(broker.NodeID, err)
			}
			return nil
		})
	}
	_ = requests.Wait() // The counter has the errors.
}

// readAll passes all groups of the coordinator to the counter.
func (c coordinator) readAll(ctx context.Context, counter *readCounter) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, c)
	if err == nil {
		err = kerr.ErrorForCode(listed.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("list the groups: %w", err)
	}
	idsByType := map[string][]string{}
	for _, each := range listed.Groups {
		groupType := strings.ToLower(each.GroupType)
		idsByType[groupType] = append(idsByType[groupType], each.Group)
	}

	for groupType, ids := range idsByType {
		for batch := range slices.Chunk(ids, groupsPerRequest) {
			if c.read(ctx, groupType, batch, counter.add) != nil {
				for _, id := range batch { // One group that is too large must not hide the others.
					err = c.read(ctx, groupType, []string{id}, counter.add)
					if err != nil {
						counter.add(&group{id: id, err: err})
					}
				}
			}
			err = errors.Join(ctx.Err(), counter.checkLimit())
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// read calls count for each of some groups of the same type, or else returns an error.
func (c coordinator) read(ctx context.Context, groupType string, ids []string, count func(*group)) error {
	fetchOffsets := c.fetchOffsets
	if groupType == "share" {
		fetchOffsets = c.fetchShareOffsets
	}
	offsets, err := fetchOffsets(ctx, ids)
	if err != nil {
		return err
	}
	newGroup := func(id string, errorCode int16) *group {
		err := errors.Join(kerr.ErrorForCode(errorCode), offsets[id].err)
		return &group{id: id, err: err, logs: c.sample.logs, committed: offsets[id].committed}
	}
	switch groupType {
	case "classic", "": // Brokers before Kafka 3.8 return no type.
		return c.describeClassicGroups(ctx, ids, newGroup, count)
	case "consumer":
		return c.describeConsumerGroups(ctx, ids, newGroup, count)
	case "share":
		return c.describeShareGroups(ctx, ids, newGroup, count)
	case "streams":
		return c.describeStreamsGroups(ctx, ids, newGroup, count)
	}
	for _, id := range ids {
		count(newGroup(id, 0))
	}
	return nil
}

// groupOffsets has the committed offsets of one group.
type groupOffsets struct {
	committed map[PartitionID]int64
	err       error
}

func newGroupOffsets(errorCode int16) groupOffsets {
	return groupOffsets{committed: map[PartitionID]int64{}, err: kerr.ErrorForCode(errorCode)}
}

func (o groupOffsets) add(topic string, partition int32, offset int64, errorCode int16) {
	if errorCode == 0 && offset >= 0 {
		o.committed[PartitionID{Topic: topic, Number: partition}] = offset
	}
}

// fetchOffsets returns the committed offsets of some groups, by id.
func (c coordinator) fetchOffsets(ctx context.Context, ids []string) (map[string]groupOffsets, error) {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = ids[0]
	for _, id := range ids {
		request.Groups = append(request.Groups, kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1})
	}
	response, err := request.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	byGroup := map[string]groupOffsets{}
	for _, fetched := range response.Groups {
		offsets := newGroupOffsets(fetched.ErrorCode)
		for _, topic := range fetched.Topics {
			if topic.Topic == "" { // From version 10, the response has only the id.
				topic.Topic = c.sample.topicsByID[topic.TopicID]
			}
			for _, p := range topic.Partitions {
				offsets.add(topic.Topic, p.Partition, p.Offset, p.ErrorCode)
			}
		}
		byGroup[fetched.Group] = offsets
	}
	if len(response.Groups) > 0 {
		return byGroup, nil
	}

	if len(ids) > 1 {
		return nil, errors.New("brokers before Kafka 3.0 return the offsets of only one group")
	}
	offsets := newGroupOffsets(response.ErrorCode)
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			offsets.add(topic.Topic, p.Partition, p.Offset, p.ErrorCode)
		}
	}
	return map[string]groupOffsets{ids[0]: offsets}, nil
}

// fetchShareOffsets returns the start offsets of some share groups, by id. A partition has none until a member has read it.
func (c coordinator) fetchShareOffsets(ctx context.Context, ids []string) (map[string]groupOffsets, error) {
	request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, id := range ids {
		request.Groups = append(request.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: id})
	}
	response, err := request.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	byGroup := map[string]groupOffsets{}
	for _, fetched := range response.Groups {
		offsets := newGroupOffsets(fetched.ErrorCode)
		for _, topic := range fetched.Topics {
			for _, p := range topic.Partitions {
				offsets.add(topic.Topic, p.Partition, p.StartOffset, p.ErrorCode)
			}
		}
		byGroup[fetched.GroupID] = offsets
	}
	return byGroup, nil
}

// groupFactory returns a group that has its offsets, but no members yet.
type groupFactory func(id string, errorCode int16) *group

// describeClassicGroups counts groups that use the classic rebalance protocol. They have no assignments during a rebalance.
func (c coordinator) describeClassicGroups(ctx context.Context, ids []string, newGroup groupFactory, count func(*group)) error {
	response, err := (&kmsg.DescribeGroupsRequest{Groups: ids}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, described := range response.Groups {
		g := newGroup(described.Group, described.ErrorCode)
		if described.ProtocolType != "consumer" { // The workers of Kafka Connect also form a group, for example.
			described.Members = nil
		}
		for _, m := range described.Members {
			var subscription kmsg.ConsumerMemberMetadata
			var assignment kmsg.ConsumerMemberAssignment
			// Clients write both values. A malformed value leaves the member without a rack, or without partitions.
			_ = subscription.ReadFrom(m.ProtocolMetadata)
			_ = assignment.ReadFrom(m.MemberAssignment)
			g.hidesRacks = g.hidesRacks || subscription.Version < firstVersionWithRack
			member := g.newMember(m.ClientID, m.ClientHost, subscription.Rack)
			for _, assigned := range assignment.Topics {
				g.assign(member, assigned.Topic, assigned.Partitions)
			}
		}
		count(g)
	}
	return nil
}

// describeConsumerGroups counts groups that use the rebalance protocol of KIP-848.
func (c coordinator) describeConsumerGroups(ctx context.Context, ids []string, newGroup groupFactory, count func(*group)) error {
	response, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: ids}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, described := range response.Groups {
		g := newGroup(described.Group, described.ErrorCode)
		for _, m := range described.Members {
			member := g.newMember(m.ClientID, m.ClientHost, m.RackID)
			for _, assigned := range m.Assignment.TopicPartitions {
				g.assign(member, assigned.Topic, assigned.Partitions)
			}
		}
		count(g)
	}
	return nil
}

// describeShareGroups counts share groups (KIP-932).
func (c coordinator) describeShareGroups(ctx context.Context, ids []string, newGroup groupFactory, count func(*group)) error {
	response, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: ids}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, described := range response.Groups {
		g := newGroup(described.GroupID, described.ErrorCode)
		g.isShare = true
		for _, m := range described.Members {
			member := g.newMember(m.ClientID, m.ClientHost, m.RackID)
			for _, assigned := range m.Assignment.TopicPartitions {
				g.assign(member, assigned.Topic, assigned.Partitions)
			}
		}
		count(g)
	}
	return nil
}

// describeStreamsGroups counts groups that use the rebalance protocol of Kafka Streams (KIP-1071). An active task reads one
// partition of each source topic of its subtopology.
func (c coordinator) describeStreamsGroups(ctx context.Context, ids []string, newGroup groupFactory, count func(*group)) error {
	response, err := (&kmsg.StreamsGroupDescribeRequest{Groups: ids}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, described := range response.Groups {
		sourceTopics := map[string][]string{}
		if described.Topology != nil {
			for _, subtopology := range described.Topology.Subtopologies {
				topics := subtopology.SourceTopics
				for _, repartition := range subtopology.RepartitionSourceTopics {
					topics = append(topics, repartition.Topic)
				}
				sourceTopics[subtopology.SubtopologyID] = sortedSet(topics)
			}
		}
		g := newGroup(described.Group, described.ErrorCode)
		for _, m := range described.Members {
			member := g.newMember(m.ClientID, m.ClientHost, m.RackID)
			for _, tasks := range m.Assignment.ActiveTasks {
				for _, topic := range sourceTopics[tasks.SubtopologyID] {
					g.assign(member, topic, tasks.Partitions)
				}
			}
		}
		count(g)
	}
	return nil
}
