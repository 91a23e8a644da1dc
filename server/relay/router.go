package relay

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/routing"
)

const (
	// reportTTL is how long a traffic report applies. Without reports, opt-outs would go unnoticed, so
	// every topic becomes direct.
	reportTTL = 3 * time.Second
	// maxStatusRoutes bounds the size of the status response.
	maxStatusRoutes = 1000
)

// router applies the routing policy to the agent's traffic reports. It is safe for concurrent use.
type router struct {
	logger *slog.Logger
	policy inlinepolicy.Policy
	table  atomic.Pointer[routingTable]
}

// routingTable is the result of one traffic report. It is immutable.
type routingTable struct {
	updated time.Time
	report  *walbridgev1.TrafficReport
	topics  map[routing.TopicID]routing.Route
	// relayed lists the relayed topics in the order of the report.
	relayed []*walbridgev1.RelayedTopic
	// load is the traffic of the relayed topics. candidates also includes those with enough volume to become relayed.
	load, candidates inlinepolicy.Load
	// lagging has the relayed topics of which a follower fetches some partitions directly, to catch up.
	lagging map[laggingKey]bool
}

type laggingKey struct {
	topic    routing.TopicID
	follower int32
}

// current returns the routing table, which is empty if the last report has expired.
func (r *router) current(now time.Time) *routingTable {
	if t := r.table.Load(); t != nil && now.Sub(t.updated) < reportTTL {
		return t
	}
	return &routingTable{}
}

// update routes the topics of a traffic report, and replaces the routing table. It fails if the report is malformed.
func (r *router) update(now time.Time, md *metadata, report *walbridgev1.TrafficReport) error {
	samples, followers, err := parseReport(md, report)
	if err != nil {
		return err
	}
	previous := r.current(now)
	policy := routing.Policy{Auto: report.GetAutoRouting(), MinRate: r.minRate(previous.candidates)}
	interval := time.Duration(max(1, report.GetIntervalMillis())) * time.Millisecond
	next := newRoutingTable(now, report, policy.Decide(previous.topics, samples, interval), followers)
	r.logChanges(previous, next)
	r.table.Store(next)
	return nil
}

// parseReport returns each topic's sample and, in the order of the report, its cross-AZ followers.
func parseReport(md *metadata, report *walbridgev1.TrafficReport) (map[routing.TopicID]routing.Sample, []followerPartitions, error) {
	producers := map[string]*string{} // the first one of each topic
	for _, p := range slices.Backward(report.GetProducers()) {
		for _, topic := range p.GetTopics() {
			producers[topic] = &p.ClientId
		}
	}
	samples := make(map[routing.TopicID]routing.Sample, len(report.GetTopics()))
	followers := make([]followerPartitions, len(report.GetTopics()))
	for i, t := range report.GetTopics() {
		if n := len(t.GetTopicId()); n != len(routing.TopicID{}) {
			return nil, nil, fmt.Errorf("topic %s: id of %d bytes, want 16", t.GetName(), n)
		}
		followers[i] = crossAZFollowers(md, t)
		samples[routing.TopicID(t.GetTopicId())] = routing.Sample{
			Rule: t.GetRule(), Bytes: t.GetBytes(), EligibleBytes: t.GetEligibleBytes(),
			EligibleBatches: t.GetEligibleBatches(), Followers: followers[i].mean(t.GetPartitions()),
			Partitions: int(t.GetPartitions()), Producer: producers[t.GetName()],
			LatencyBound: len(t.GetLatencyBoundPartitions()), LeaderChanges: len(t.GetLeaderChangePartitions()),
		}
	}
	return samples, followers, nil
}

// newRoutingTable derives the relayed topics and their load from the routes. followers is the result of parseReport.
func newRoutingTable(now time.Time, report *walbridgev1.TrafficReport, routes map[routing.TopicID]routing.Route,
	followers []followerPartitions,
) *routingTable {
	table := &routingTable{updated: now, report: report, topics: routes, lagging: map[laggingKey]bool{}}
	var relayed, candidates []inlinepolicy.Flow
	for i, t := range report.GetTopics() {
		id := routing.TopicID(t.GetTopicId())
		route := routes[id]
		if !route.IsCandidate {
			continue
		}
		flow := inlinepolicy.Flow{
			Rate: route.EligibleRate, Batches: route.BatchRate, Partitions: int(t.GetPartitions()), Followers: followers[i],
		}
		candidates = append(candidates, flow)
		if !route.Relayed {
			continue
		}
		relayed = append(relayed, flow)
		table.relayed = append(table.relayed, &walbridgev1.RelayedTopic{Name: t.GetName(), TopicId: t.GetTopicId()})
		for _, f := range t.GetFollowers() {
			if len(f.GetLaggingPartitions()) > 0 {
				table.lagging[laggingKey{id, f.GetBrokerId()}] = true
			}
		}
	}
	fetchers := int(report.GetReplicaFetchers())
	table.load, table.candidates = inlinepolicy.NewLoad(relayed, fetchers), inlinepolicy.NewLoad(candidates, fetchers)
	return table
}

// logChanges logs the topics that have become relayed, partly relayed or direct.
func (r *router) logChanges(previous, next *routingTable) {
	for _, t := range next.report.GetTopics() {
		id := routing.TopicID(t.GetTopicId())
		before, after := previous.topics[id], next.topics[id]
		wasPartial, isPartial := before.DirectPartitions > 0, after.DirectPartitions > 0
		if after.Relayed != before.Relayed || after.Relayed && isPartial != wasPartial {
			r.logger.Info("topic route changed", "topic", t.GetName(), "relayed", after.Relayed, "reason", after.Reason,
				"remedy", after.Remedy)
		}
	}
}

// minRate returns [routing.Policy.MinRate] for traffic like the load.
func (r *router) minRate(load inlinepolicy.Load) func(followers float64) float64 {
	rates := map[float64]float64{}
	return func(followers float64) float64 {
		if _, ok := rates[followers]; !ok {
			load.Followers = followers
			rates[followers] = r.policy.MinRate(load)
		}
		return rates[followers]
	}
}

// followerPartitions holds, by broker id, how many of a topic's partitions a follower replicates.
type followerPartitions map[int32]int

// crossAZFollowers returns a topic's followers in other racks.
func crossAZFollowers(md *metadata, t *walbridgev1.TopicTraffic) followerPartitions {
	followers := followerPartitions{}
	for _, f := range t.GetFollowers() {
		if md.isCrossAZ(f.GetBrokerId()) {
			followers[f.GetBrokerId()] = int(max(1, f.GetPartitions()))
		}
	}
	return followers
}

// mean returns the number of followers per partition of the topic.
func (f followerPartitions) mean(topicPartitions uint32) float64 {
	replicas := 0
	for _, partitions := range f {
		replicas += partitions
	}
	return float64(replicas) / float64(max(1, topicPartitions))
}

// producers returns the connections without headroom, each with its remedy.
func (r *router) producers(now time.Time) (producers []*walbridgev1.Producer) {
	for _, p := range r.current(now).report.GetProducers() {
		p = proto.CloneOf(p)
		p.Remedy = routing.Remedy(p)
		producers = append(producers, p)
	}
	return producers
}

// status returns the routes of the busiest topics, in descending order of rate.
func (r *router) status(now time.Time) []*walbridgev1.TopicRoute {
	table := r.current(now)
	var routes []*walbridgev1.TopicRoute
	for _, t := range table.report.GetTopics() {
		route := table.topics[routing.TopicID(t.GetTopicId())]
		routes = append(routes, &walbridgev1.TopicRoute{
			Topic: t.GetName(), Relayed: route.Relayed, Reason: route.Reason, Remedy: route.Remedy,
			BytesPerSecond: float64(int64(route.Rate)), DirectPartitions: uint32(route.DirectPartitions),
			Selectable: route.Selectable, Rule: t.GetRule(),
		})
	}
	slices.SortStableFunc(routes, func(a, b *walbridgev1.TopicRoute) int {
		return cmp.Compare(b.BytesPerSecond, a.BytesPerSecond)
	})
	return routes[:min(len(routes), maxStatusRoutes)]
}
