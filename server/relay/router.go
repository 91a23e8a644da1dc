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

// update replaces the routing table. It returns an error if the report is malformed.
func (r *router) update(now time.Time, md *metadata, report *walbridgev1.TrafficReport) error {
	producers := map[string]*string{}
	for _, p := range slices.Backward(report.GetProducers()) {
		for _, topic := range p.GetTopics() {
			producers[topic] = &p.ClientId
		}
	}
	samples := make(map[routing.TopicID]routing.Sample, len(report.GetTopics()))
	for _, t := range report.GetTopics() {
		if n := len(t.GetTopicId()); n != len(routing.TopicID{}) {
			return fmt.Errorf("topic %s: id of %d bytes, want 16", t.GetName(), n)
		}
		samples[routing.TopicID(t.GetTopicId())] = routing.Sample{
			Rule: t.GetRule(), Bytes: t.GetBytes(), EligibleBytes: t.GetEligibleBytes(),
			EligibleBatches: t.GetEligibleBatches(), Followers: meanFollowers(md, t),
			Partitions: int(t.GetPartitions()), Producer: producers[t.GetName()],
			LatencyBound: len(t.GetLatencyBoundPartitions()), LeaderChanges: len(t.GetLeaderChangePartitions()),
		}
	}
	previous := r.current(now)
	interval := time.Duration(max(1, report.GetIntervalMillis())) * time.Millisecond
	routes := routing.Policy{Auto: report.GetAutoRouting(), MinRate: r.minRate(previous.candidates)}.Decide(previous.topics, samples, interval)
	next := &routingTable{updated: now, report: report, topics: routes, lagging: map[laggingKey]bool{}}
	var relayed, candidates []inlinepolicy.Flow
	for _, t := range report.GetTopics() {
		id := routing.TopicID(t.GetTopicId())
		route := next.topics[id]
		if before := previous.topics[id]; route.Relayed != before.Relayed ||
			route.Relayed && (route.DirectPartitions > 0) != (before.DirectPartitions > 0) {
			r.logger.Info("topic route changed", "topic", t.GetName(), "relayed", route.Relayed, "reason", route.Reason,
				"remedy", route.Remedy)
		}
		if !route.IsCandidate {
			continue
		}
		flow := inlinepolicy.Flow{
			Rate: route.EligibleRate, Batches: route.BatchRate, Partitions: int(t.GetPartitions()), Followers: crossAZFollowers(md, t),
		}
		if candidates = append(candidates, flow); !route.Relayed {
			continue
		}
		relayed = append(relayed, flow)
		next.relayed = append(next.relayed, &walbridgev1.RelayedTopic{Name: t.GetName(), TopicId: t.GetTopicId()})
		for _, f := range t.GetFollowers() {
			if len(f.GetLaggingPartitions()) > 0 {
				next.lagging[laggingKey{id, f.GetBrokerId()}] = true
			}
		}
	}
	fetchers := int(report.GetReplicaFetchers())
	next.load, next.candidates = inlinepolicy.NewLoad(relayed, fetchers), inlinepolicy.NewLoad(candidates, fetchers)
	r.table.Store(next)
	return nil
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

// crossAZFollowers returns how many of a topic's partitions each follower in another rack replicates.
func crossAZFollowers(md *metadata, t *walbridgev1.TopicTraffic) map[int32]int {
	followers := map[int32]int{}
	for _, f := range t.GetFollowers() {
		if md.isCrossAZ(f.GetBrokerId()) {
			followers[f.GetBrokerId()] = int(max(1, f.GetPartitions()))
		}
	}
	return followers
}

// meanFollowers returns a topic's mean number of followers in other racks per partition.
func meanFollowers(md *metadata, t *walbridgev1.TopicTraffic) (mean float64) {
	for _, partitions := range crossAZFollowers(md, t) {
		mean += float64(partitions)
	}
	return mean / float64(max(1, t.GetPartitions()))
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
