package relay

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/cost/costmodel"
)

const (
	// reportTTL is how long a traffic report applies. An agent sends none while its relay is disabled.
	reportTTL = 3 * time.Second
	// rateTimeConstant is the time constant of the moving average of produce rates.
	rateTimeConstant = 2 * time.Second
	// maxStatusRoutes bounds the size of the status response.
	maxStatusRoutes = 1000
)

// topicID is a Kafka topic id.
type topicID [16]byte

// topicTracker follows the topics that the broker leads. The agent decides their routes (ADR 4). The daemon needs them
// only to pace the uploads, and to explain direct traffic. It is safe for concurrent use.
type topicTracker struct {
	logger *slog.Logger
	table  atomic.Pointer[topicTable]
}

// topicTable is the result of one traffic report, in which the agent lists what was produced to the topics that its broker
// leads. It is immutable.
type topicTable struct {
	updated time.Time
	topics  map[topicID]topic
	// load is the traffic of the relayed topics.
	load costmodel.Load
}

// topic is the agent's latest report of a topic, with the moving averages of its counts. The zero value is a direct topic
// without traffic.
type topic struct {
	*walbridgev1.TopicTraffic
	// bytesPerSecond covers all partitions.
	bytesPerSecond float64
	// eligibleBytesPerSecond excludes the partitions that stay direct because they expect a leader change.
	eligibleBytesPerSecond float64
	// eligibleBatchesPerSecond covers the same partitions as eligibleBytesPerSecond.
	eligibleBatchesPerSecond float64
}

// current returns the table, which is empty if the agent's last traffic report has expired.
func (t *topicTracker) current(now time.Time) *topicTable {
	table := t.table.Load()
	if table == nil || now.Sub(table.updated) >= reportTTL {
		return &topicTable{}
	}
	return table
}

// update replaces the table. It fails if the report is malformed.
func (t *topicTracker) update(now time.Time, md *metadata, report *walbridgev1.TrafficReport) error {
	previous := t.current(now)
	intervalMillis := max(1, report.GetIntervalMillis()) // The rates divide by it.
	interval := time.Duration(intervalMillis) * time.Millisecond
	topics := make(map[topicID]topic, len(report.GetTopics()))
	var relayed []costmodel.Flow
	for _, traffic := range report.GetTopics() {
		if len(traffic.GetTopicId()) != len(topicID{}) {
			return fmt.Errorf("topic %s: id of %d bytes, want 16", traffic.GetName(), len(traffic.GetTopicId()))
		}
		id := topicID(traffic.GetTopicId())
		next := previous.topics[id].add(traffic, interval)
		t.logChange(previous.topics[id], next)
		topics[id] = next
		if next.GetRelayed() {
			relayed = append(relayed, next.flow(md))
		}
	}
	load := costmodel.NewLoad(relayed, int(report.GetReplicaFetchers()))
	t.table.Store(&topicTable{updated: now, topics: topics, load: load})
	return nil
}

// logChange logs a topic that has become relayed, partly relayed or direct.
func (t *topicTracker) logChange(before, after topic) {
	if before.GetRelayed() == after.GetRelayed() && before.isWhollyRelayed() == after.isWhollyRelayed() {
		return
	}
	route := after.route()
	t.logger.Info("topic route changed", "topic", route.Topic, "relayed", route.Relayed, "reason", route.Reason,
		"remedy", route.Remedy)
}

// status returns the routes of the busiest topics, in descending order of rate.
func (t *topicTracker) status(now time.Time) []*walbridgev1.TopicRoute {
	var routes []*walbridgev1.TopicRoute
	for _, each := range t.current(now).topics {
		routes = append(routes, each.route())
	}
	slices.SortFunc(routes, func(a, b *walbridgev1.TopicRoute) int {
		return cmp.Or(cmp.Compare(b.BytesPerSecond, a.BytesPerSecond), cmp.Compare(a.Topic, b.Topic))
	})
	return routes[:min(len(routes), maxStatusRoutes)]
}

// add returns the topic after another report, which covers the given interval.
func (t topic) add(traffic *walbridgev1.TopicTraffic, interval time.Duration) topic {
	// An exponential moving average forgets this fraction of its value during the interval.
	weight := 1 - math.Exp(-interval.Seconds()/rateTimeConstant.Seconds())
	average := func(previous float64, count uint64) float64 {
		rate := float64(count) / interval.Seconds()
		return previous + weight*(rate-previous)
	}
	return topic{
		TopicTraffic:             traffic,
		bytesPerSecond:           average(t.bytesPerSecond, traffic.GetBytes()),
		eligibleBytesPerSecond:   average(t.eligibleBytesPerSecond, traffic.GetEligibleBytes()),
		eligibleBatchesPerSecond: average(t.eligibleBatchesPerSecond, traffic.GetEligibleBatches()),
	}
}

// flow returns the traffic that the topic adds to the uploads if it is relayed.
func (t topic) flow(md *metadata) costmodel.Flow {
	partitionsByFollower := map[int32]int{}
	for _, follower := range t.GetFollowers() {
		if md.isCrossAZ(follower.GetBrokerId()) {
			partitionsByFollower[follower.GetBrokerId()] = int(max(1, follower.GetPartitions()))
		}
	}
	return costmodel.Flow{
		Rate:       t.eligibleBytesPerSecond,
		Batches:    t.eligibleBatchesPerSecond,
		Partitions: int(t.GetPartitions()),
		Followers:  partitionsByFollower,
	}
}

// isWhollyRelayed reports whether the topic is relayed, and no partition stays direct for a leader change.
func (t topic) isWhollyRelayed() bool {
	return t.GetRelayed() && len(t.GetLeaderChangePartitions()) == 0
}

// isCatchingUp reports whether the topic is relayed, but the follower fetches some partitions directly to catch up.
func (t topic) isCatchingUp(follower int32) bool {
	return t.GetRelayed() && slices.ContainsFunc(t.GetFollowers(), func(f *walbridgev1.TopicFollower) bool {
		return f.GetBrokerId() == follower && len(f.GetLaggingPartitions()) > 0
	})
}

// route explains the agent's decision to an operator.
func (t topic) route() *walbridgev1.TopicRoute {
	route := &walbridgev1.TopicRoute{
		Topic:          t.GetName(),
		Relayed:        t.GetRelayed(),
		Rule:           t.GetRule(),
		BytesPerSecond: math.Floor(t.bytesPerSecond),
	}
	explained := t.explain()
	route.Reason = explained.reason
	route.Remedy = explained.remedy
	if t.GetRelayed() {
		route.DirectPartitions = uint32(len(t.GetLeaderChangePartitions()))
	}
	return route
}

// explanation is the reason for a route, and how to relay any direct traffic.
type explanation struct{ reason, remedy string }

// directRules explains the rules that keep a topic direct.
var directRules = map[walbridgev1.TopicRule]explanation{
	walbridgev1.TopicRule_TOPIC_RULE_UNSPECIFIED:    {"invalid routing configuration", "see the broker's log"},
	walbridgev1.TopicRule_TOPIC_RULE_INTERNAL:       {"internal topic", "none: internal topics are always direct"},
	walbridgev1.TopicRule_TOPIC_RULE_TOPIC_DISABLED: {"remote.wal.storage.enable=false", "set the topic configuration to true (with Strimzi, in the KafkaTopic)"},
	walbridgev1.TopicRule_TOPIC_RULE_NONE:           {"not selected", "if its clients tolerate the added latency, select the topic"},
}

// explain returns the reason for the topic's route.
func (t topic) explain() explanation {
	direct, isDirect := directRules[t.GetRule()]
	switch {
	case isDirect:
		return direct
	case !t.GetRelayed():
		return explanation{
			reason: "no follower in another rack has the relay enabled",
			remedy: "if its replicas are in several zones, check their broker.rack and remote.log.wal.storage.system.enable",
		}
	case !t.isWhollyRelayed(): // A leader that a reassignment removes is not the preferred replica either.
		return explanation{
			reason: fmt.Sprintf("%d of %d partitions are direct: imbalanced leaders",
				len(t.GetLeaderChangePartitions()), t.GetPartitions()),
			remedy: "run a preferred leader election, or wait until a running reassignment has ended",
		}
	case t.GetRule() == walbridgev1.TopicRule_TOPIC_RULE_LISTED:
		return explanation{reason: "matches walbridge.relay.topics"}
	default:
		return explanation{reason: "remote.wal.storage.enable=true"}
	}
}
