package relay

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/routing"
)

const (
	// reportTTL is how long a traffic report applies. Without reports, opt-outs and acks=all producers would go
	// unnoticed, so every topic becomes direct.
	reportTTL = 3 * time.Second
	// maxStatusRoutes bounds the size of the status response.
	maxStatusRoutes = 1000
)

// router applies the routing policy to the agent's traffic reports. It is safe for concurrent use.
type router struct {
	logger *slog.Logger
	table  atomic.Pointer[routingTable]
}

// routingTable is the result of one traffic report. It is immutable.
type routingTable struct {
	updated time.Time
	report  *walbridgev1.TrafficReport
	topics  map[routing.TopicID]routing.Route
	// state is the input of the next decision. Its routes are topics.
	state routing.State
	// relayed lists the relayed topics in the order of the report.
	relayed []*walbridgev1.RelayedTopic
	// lagging has the relayed topics of which a follower fetches some partitions directly, to catch up.
	lagging map[laggingKey]bool
}

type laggingKey struct {
	topic    routing.TopicID
	follower int32
}

// storeState holds the fields of [routing.Policy] that depend on the buckets.
type storeState struct {
	latency time.Duration
	minRate func(followers float64) float64
}

// current returns the routing table, which is empty if the last report has expired.
func (r *router) current(now time.Time) *routingTable {
	if t := r.table.Load(); t != nil && now.Sub(t.updated) < reportTTL {
		return t
	}
	return &routingTable{}
}

// update replaces the routing table. It returns an error if the report is malformed.
func (r *router) update(now time.Time, md *metadata, report *walbridgev1.TrafficReport, store storeState) error {
	samples := make(map[routing.TopicID]routing.Sample, len(report.GetTopics()))
	for _, t := range report.GetTopics() {
		if n := len(t.GetTopicId()); n != len(routing.TopicID{}) {
			return fmt.Errorf("topic %s: id of %d bytes, want 16", t.GetName(), n)
		}
		samples[routing.TopicID(t.GetTopicId())] = routing.Sample{
			Rule: t.GetRule(), Bytes: t.GetBytes(), AcksAll: t.GetAcksAll(),
			UnmeasuredProducers: t.GetUnmeasuredProducers(), Followers: crossAZFollowers(md, t),
			LeaderShare: leaderShare(t),
		}
	}
	producers := make([]routing.Producer, len(report.GetProducers()))
	for i, p := range report.GetProducers() {
		producers[i].Traffic = p
		for _, index := range p.GetTopics() {
			if uint64(index) >= uint64(len(report.GetTopics())) {
				return fmt.Errorf("producer %d: topic index %d is out of range", p.GetId(), index)
			}
			producers[i].Topics = append(producers[i].Topics, routing.TopicID(report.GetTopics()[index].GetTopicId()))
		}
	}
	previous := r.current(now)
	interval := time.Duration(max(1, report.GetIntervalMillis())) * time.Millisecond
	policy := routing.Policy{
		Auto: report.GetAutoRouting(), Pipelining: report.GetPipelining(),
		MinRate: store.minRate, Latency: store.latency,
	}
	state := policy.Decide(previous.state, samples, producers, interval)
	next := &routingTable{updated: now, report: report, topics: state.Routes, state: state, lagging: map[laggingKey]bool{}}
	for _, t := range report.GetTopics() {
		id := routing.TopicID(t.GetTopicId())
		route := next.topics[id]
		if route.Relayed != previous.topics[id].Relayed {
			r.logger.Info("topic route changed", "topic", t.GetName(), "relayed", route.Relayed, "reason", route.Reason,
				"remedy", route.Remedy)
		}
		if !route.Relayed {
			continue
		}
		next.relayed = append(next.relayed, &walbridgev1.RelayedTopic{Name: t.GetName(), TopicId: t.GetTopicId()})
		for _, f := range t.GetFollowers() {
			if len(f.GetLaggingPartitions()) > 0 {
				next.lagging[laggingKey{id, f.GetBrokerId()}] = true
			}
		}
	}
	r.table.Store(next)
	return nil
}

// crossAZFollowers returns a topic's mean number of followers in other racks per partition.
func crossAZFollowers(md *metadata, t *walbridgev1.TopicTraffic) float64 {
	var replicas float64
	for _, f := range t.GetFollowers() {
		if md.isCrossAZ(f.GetBrokerId()) {
			replicas += float64(max(1, f.GetPartitions()))
		}
	}
	return replicas / float64(max(1, t.GetPartitions()))
}

// leaderShare returns [routing.Sample.LeaderShare].
func leaderShare(t *walbridgev1.TopicTraffic) float64 {
	if t.GetTotalPartitions() == 0 {
		return 0
	}
	return float64(t.GetPartitions()) / float64(t.GetTotalPartitions())
}

// status returns the routes of the busiest topics, in descending order of rate.
func (r *router) status(now time.Time) []*walbridgev1.TopicRoute {
	table := r.current(now)
	var routes []*walbridgev1.TopicRoute
	for _, t := range table.report.GetTopics() {
		route := table.topics[routing.TopicID(t.GetTopicId())]
		routes = append(routes, &walbridgev1.TopicRoute{
			Topic: t.GetName(), Relayed: route.Relayed, Reason: route.Reason, Remedy: route.Remedy,
			BytesPerSecond: float64(int64(route.Rate)),
		})
	}
	slices.SortStableFunc(routes, func(a, b *walbridgev1.TopicRoute) int {
		return cmp.Compare(b.BytesPerSecond, a.BytesPerSecond)
	})
	return routes[:min(len(routes), maxStatusRoutes)]
}
