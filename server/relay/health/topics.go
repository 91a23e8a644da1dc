package health

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/internal/topiclist"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// maxDirectTopics bounds the size of the status response.
const maxDirectTopics = 100

// DirectTopics returns the topics with the most direct traffic, without their prices. routes explain the topics that are
// direct by policy. selection is the value of walbridge.relay.topics, which the remedy for an unselected topic extends.
func DirectTopics(flows []Flow, routes []*walbridgev1.TopicRoute, selection string) []*walbridgev1.DirectTopic {
	topics := topicsByName{}
	followers := map[topicReason][]int32{}
	for _, flow := range flows {
		causes := flow.causes()
		for key, bytes := range flow.directBytes() {
			followers[key] = append(followers[key], flow.Follower)
			rate := flow.perSecond(bytes)
			cause := Cause{Reason: key.reason, Detail: causes[key.reason].detail}
			topics.add(&walbridgev1.DirectTopic{
				Topic:          key.topic,
				Leader:         flow.Leader,
				BytesPerSecond: rate,
				Cause:          cause.toProto(rate),
			})
		}
	}
	busiest := topics.busiest()
	for _, topic := range busiest {
		reason := Reason(topic.Cause.Reason)
		if reason == Policy {
			explainPolicy(topic, routes, selection)
			continue
		}
		affected := followers[topicReason{topic: topic.Topic, reason: reason}]
		topic.Cause.Detail = describeBrokers("follower", affected) + ": " + topic.Cause.Detail
	}
	return busiest
}

// topicsByName sums the direct traffic of each topic over several leaders, followers or reasons.
type topicsByName map[string]*walbridgev1.DirectTopic

// add adds one part of a topic's traffic, which it does not modify. The topic keeps the cause of its largest part.
func (topics topicsByName) add(part *walbridgev1.DirectTopic) {
	previous := topics[part.GetTopic()] // It is nil for the first part.
	sum := proto.CloneOf(part)
	sum.BytesPerSecond += previous.GetBytesPerSecond()
	if sum.DollarsPerMonth != nil {
		*sum.DollarsPerMonth += previous.GetDollarsPerMonth()
	}
	if previous.GetCause().GetBytesPerSecond() > part.GetCause().GetBytesPerSecond() {
		sum.Cause = previous.GetCause()
		sum.Leader = previous.GetLeader()
		sum.RelayTopics = previous.GetRelayTopics()
		sum.HasImbalancedLeaders = previous.GetHasImbalancedLeaders()
	}
	topics[part.GetTopic()] = sum
}

// busiest returns at most maxDirectTopics topics, in descending order of rate.
func (topics topicsByName) busiest() []*walbridgev1.DirectTopic {
	sorted := slices.SortedFunc(maps.Values(topics), func(a, b *walbridgev1.DirectTopic) int {
		return cmp.Or(cmp.Compare(b.BytesPerSecond, a.BytesPerSecond), cmp.Compare(a.Topic, b.Topic))
	})
	return sorted[:min(len(sorted), maxDirectTopics)]
}

// explainPolicy replaces the generic cause of a topic that is direct by policy with the explanation of its route.
func explainPolicy(topic *walbridgev1.DirectTopic, routes []*walbridgev1.TopicRoute, selection string) {
	for _, route := range routes {
		if route.GetTopic() != topic.Topic {
			continue
		}
		if route.GetRelayed() && route.GetDirectPartitions() == 0 {
			// A topic that has just become relayed still has direct traffic in its samples.
			topic.Cause.Detail = "was direct until recently; now relayed"
			topic.Cause.Remedy = ""
			continue
		}
		topic.Cause.Detail = route.GetReason()
		topic.Cause.Remedy = route.GetRemedy()
		topic.HasImbalancedLeaders = route.GetDirectPartitions() > 0
		if route.GetRule() == walbridgev1.TopicRule_TOPIC_RULE_NONE {
			topic.RelayTopics = topiclist.Append(selection, topic.Topic)
		}
	}
}
