package relay

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/routing"
)

const (
	// reportTTL is how long a traffic report applies. Without reports, opt-outs, acks=all producers and lagging
	// followers would go unnoticed, so every topic becomes direct.
	reportTTL = 3 * time.Second
	// followerTTL is how long a follower counts as connected after its last heartbeat.
	followerTTL = 5 * time.Second
	// maxStatusRoutes bounds the size of the status response.
	maxStatusRoutes = 1000
	// noBucketCause is a value of Routes.fallback.
	noBucketCause = "the leader's daemon cannot write to any bucket in time"
)

// router applies the routing policy to the agent's traffic reports and serves the result to followers. It is safe for
// concurrent use.
type router struct {
	// expectedLag is the highest follower lag that the latency target allows.
	expectedLag time.Duration
	// isRelaying reports whether a follower has a fetcher connected through this daemon.
	isRelaying func(follower int32) bool
	logger     *slog.Logger
	table      atomic.Pointer[routingTable]
	// openLinks counts the followers' open heartbeat connections.
	openLinks atomic.Int32

	mu        sync.Mutex
	followers map[int32]followerState
}

// routingTable is the result of one traffic report. It is immutable.
type routingTable struct {
	updated time.Time
	report  *walbridgev1.TrafficReport
	// topics is the allow-list for object storage.
	topics map[routing.TopicID]routing.Route
	// state is the input of the next decision. Its routes are topics.
	state      routing.State
	byFollower map[int32]*walbridgev1.Routes
	slowness   map[int32]routing.Slowness
	// relayed lists the relayed topics in the order of the report.
	relayed []*walbridgev1.RelayedTopic
}

// storeState describes the buckets at the time of a report.
type storeState struct {
	// hasBucket reports whether any bucket accepts writes in time.
	hasBucket bool
	// These are the fields of [routing.Policy].
	latency time.Duration
	minRate func(followers float64) float64
}

type followerState struct {
	lastHeartbeat time.Time
	heartbeat     *relayv1.Heartbeat
}

func (f followerState) isConnected(now time.Time) bool { return now.Sub(f.lastHeartbeat) < followerTTL }

func newRouter(opts Options, isRelaying func(follower int32) bool) *router {
	r := &router{
		expectedLag: opts.Policy.MaxLag(), isRelaying: isRelaying, logger: opts.Logger,
		followers: map[int32]followerState{},
	}
	r.table.Store(&routingTable{})
	return r
}

// current returns the routing table, which is empty if the last report has expired.
func (r *router) current(now time.Time) *routingTable {
	if t := r.table.Load(); now.Sub(t.updated) < reportTTL {
		return t
	}
	return &routingTable{}
}

// update replaces the routing table. It returns an error if the report is malformed.
func (r *router) update(now time.Time, md *clusterMetadata, report *walbridgev1.TrafficReport, store storeState) error {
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
	next := &routingTable{
		updated: now, report: report, topics: state.Routes, state: state,
		byFollower: map[int32]*walbridgev1.Routes{}, slowness: map[int32]routing.Slowness{},
	}
	lags := map[int32]time.Duration{}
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
			routes := next.routesOf(f.GetBrokerId())
			routes.Topics = append(routes.Topics, &walbridgev1.RelayedTopic{
				Name: t.GetName(), LaggingPartitions: f.GetLaggingPartitions(),
			})
			next.byFollower[f.GetBrokerId()] = routes
			lags[f.GetBrokerId()] = max(lags[f.GetBrokerId()], time.Duration(f.GetLagMillis())*time.Millisecond)
		}
	}
	for follower, lag := range lags {
		slow, cause := lag > r.expectedLag, fmt.Sprintf("replication lag stays above %v", r.expectedLag)
		if !store.hasBucket { // The relayed route then adds delay and saves nothing.
			slow, cause = true, noBucketCause
		}
		slowness, fallBack := previous.slowness[follower].Observe(slow && r.isRelaying(follower), interval)
		if next.slowness[follower] = slowness; fallBack {
			next.byFollower[follower].Fallback = cause
		}
	}
	r.table.Store(next)
	return nil
}

// crossAZFollowers returns a topic's mean number of followers in other racks per partition.
func crossAZFollowers(md *clusterMetadata, t *walbridgev1.TopicTraffic) float64 {
	var replicas float64
	for _, f := range t.GetFollowers() {
		if md.checkPeer(f.GetBrokerId()) == nil {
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

func (t *routingTable) routesOf(follower int32) *walbridgev1.Routes {
	return cmp.Or(t.byFollower[follower], &walbridgev1.Routes{})
}

// localRoutes returns the topics that the leader's agent uploads and pipelines. There are none while no follower is
// connected. The routing table outlives the connections, so that a reconnect does not reset the holds.
func (r *router) localRoutes(now time.Time) *walbridgev1.Routes {
	table := r.current(now)
	if r.openLinks.Load() == 0 && !slices.ContainsFunc(slices.Collect(maps.Keys(table.byFollower)), r.isRelaying) {
		return &walbridgev1.Routes{}
	}
	return &walbridgev1.Routes{Topics: table.relayed}
}

// heartbeat records a follower's heartbeat and returns its routes.
func (r *router) heartbeat(now time.Time, follower int32, h *relayv1.Heartbeat) *walbridgev1.Routes {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.followers[follower] = followerState{now, h}
	return r.current(now).routesOf(follower)
}

// hasFollowers reports whether any follower is connected, and so needs routes.
func (r *router) hasFollowers(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.followers {
		if f.isConnected(now) {
			return true
		}
	}
	return false
}

// lastHeartbeat returns a follower's last heartbeat, or nil if it is not connected.
func (r *router) lastHeartbeat(now time.Time, follower int32) *relayv1.Heartbeat {
	r.mu.Lock()
	defer r.mu.Unlock()
	if f := r.followers[follower]; f.isConnected(now) {
		return f.heartbeat
	}
	return nil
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
