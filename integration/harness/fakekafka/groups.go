package fakekafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// coordinator is the broker that coordinates all groups.
const coordinator = 0

// Group is a group with one member, which has committed all records of a topic.
type Group struct {
	ID, Topic string
	// Type is the type in ListGroups. The default is classic.
	Type string
	// ClientID, Address and Rack describe the member. Rack may be empty.
	ClientID, Address, Rack string
	// IsDenied makes the group fail authorization.
	IsDenied bool
	// LacksCommits removes the group's offsets.
	LacksCommits bool
	// InventedPartitions is the number of partitions that the member is assigned in addition to those of the topic.
	InventedPartitions int
}

func (f *fake) group(id string) Group {
	return f.Groups[slices.IndexFunc(f.Groups, func(g Group) bool { return g.ID == id })]
}

// assigned returns the partitions of the group's member.
func (f *fake) assigned(g Group) []int32 {
	partitions := make([]int32, len(f.Racks)+g.InventedPartitions)
	for i := range partitions {
		partitions[i] = int32(i)
	}
	return partitions
}

// committed returns the group's offset in each partition.
func (f *fake) committed(g Group) int64 {
	if g.LacksCommits {
		return -1
	}
	return f.end(g.Topic)
}

func (f *fake) listGroups(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.ListGroupsResponse)
	if f.cluster.CurrentNode() != coordinator {
		return response
	}
	for _, g := range f.Groups {
		response.Groups = append(response.Groups, kmsg.ListGroupsResponseGroup{Group: g.ID, ProtocolType: "consumer", GroupType: cmp.Or(g.Type, "classic")})
	}
	return response
}

func (f *fake) describeGroups(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
	for _, id := range r.(*kmsg.DescribeGroupsRequest).Groups {
		g := f.group(id)
		if g.IsDenied {
			response.Groups = append(response.Groups, kmsg.DescribeGroupsResponseGroup{Group: id, ErrorCode: kerr.GroupAuthorizationFailed.Code})
			continue
		}
		subscription := kmsg.ConsumerMemberMetadata{Version: 3, Topics: []string{g.Topic}}
		if g.Rack != "" {
			subscription.Rack = &g.Rack
		}
		assigned := kmsg.ConsumerMemberAssignmentTopic{Topic: g.Topic, Partitions: f.assigned(g)}
		assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{assigned}}
		response.Groups = append(response.Groups, kmsg.DescribeGroupsResponseGroup{
			Group: id, State: "Stable", ProtocolType: "consumer",
			Members: []kmsg.DescribeGroupsResponseGroupMember{{
				ClientID: g.ClientID, ClientHost: "/" + g.Address,
				ProtocolMetadata: subscription.AppendTo(nil), MemberAssignment: assignment.AppendTo(nil),
			}},
		})
	}
	return response
}

func (f *fake) describeConsumerGroups(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	for _, id := range r.(*kmsg.ConsumerGroupDescribeRequest).Groups {
		g := f.group(id)
		member := kmsg.ConsumerGroupDescribeResponseGroupMember{ClientID: g.ClientID, ClientHost: "/" + g.Address, RackID: &g.Rack}
		member.Assignment.TopicPartitions = []kmsg.AssignmentTopicPartition{{Topic: g.Topic, Partitions: f.assigned(g)}}
		members := []kmsg.ConsumerGroupDescribeResponseGroupMember{member}
		response.Groups = append(response.Groups, kmsg.ConsumerGroupDescribeResponseGroup{Group: id, Members: members})
	}
	return response
}

func (f *fake) describeShareGroups(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	for _, id := range r.(*kmsg.ShareGroupDescribeRequest).GroupIDs {
		g := f.group(id)
		member := kmsg.ShareGroupDescribeResponseGroupMember{ClientID: g.ClientID, ClientHost: "/" + g.Address, RackID: &g.Rack}
		member.Assignment.TopicPartitions = []kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{
			{Topic: g.Topic, Partitions: f.assigned(g)},
		}
		members := []kmsg.ShareGroupDescribeResponseGroupMember{member}
		response.Groups = append(response.Groups, kmsg.ShareGroupDescribeResponseGroup{GroupID: id, Members: members})
	}
	return response
}

func (f *fake) describeStreamsGroups(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	for _, id := range r.(*kmsg.StreamsGroupDescribeRequest).Groups {
		g := f.group(id)
		member := kmsg.StreamsGroupDescribeResponseGroupMember{ClientID: g.ClientID, ClientHost: "/" + g.Address, RackID: &g.Rack}
		member.Assignment.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: f.assigned(g)}}
		response.Groups = append(response.Groups, kmsg.StreamsGroupDescribeResponseGroup{
			Group: id, Members: []kmsg.StreamsGroupDescribeResponseGroupMember{member},
			Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{
				Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{g.Topic}}},
			},
		})
	}
	return response
}

func (f *fake) fetchShareOffsets(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	for _, requested := range r.(*kmsg.DescribeShareGroupOffsetsRequest).Groups {
		g := f.group(requested.GroupID)
		topics := []kmsg.DescribeShareGroupOffsetsResponseGroupTopic{{
			Topic: g.Topic, Partitions: []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{{StartOffset: f.committed(g)}},
		}}
		response.Groups = append(response.Groups, kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.ID, Topics: topics})
	}
	return response
}

func (f *fake) fetchOffsets(r kmsg.Request) kmsg.Response {
	response := r.ResponseKind().(*kmsg.OffsetFetchResponse)
	for _, requested := range r.(*kmsg.OffsetFetchRequest).Groups {
		g := f.group(requested.Group)
		topic := kmsg.OffsetFetchResponseGroupTopic{Topic: g.Topic, TopicID: topicID(g.Topic)}
		for p := range f.Racks {
			topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: int32(p), Offset: f.committed(g)})
		}
		response.Groups = append(response.Groups, kmsg.OffsetFetchResponseGroup{Group: g.ID, Topics: []kmsg.OffsetFetchResponseGroupTopic{topic}})
	}
	return response
}
