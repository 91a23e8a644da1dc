// Package health derives the relay's verdict from observed replication traffic. It has no clock and does no I/O. See
// docs/design/adr/0030-traffic-accounting.md.
package health

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/internal/topiclist"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// Interval is the duration of a Sample, and Window the number of samples on which a verdict is based.
	Interval = time.Second
	Window   = 10
	// A flow is failing if, in minFaultySamples of its window, faults affect minFaultRatio of the bytes that should go
	// through the relay. A route change, a single cooldown or a broker's crash does not last that long.
	minFaultySamples = 3
	minFaultRatio    = 0.1
	// A healthy flow has occasional timeouts and small uploads. Below this fraction of its relayed bytes, a cause needs
	// no remedy.
	minorCauseRatio = 0.05
	// minAvoidedRatio exceeds the measurement error of a relay that sends everything inline.
	minAvoidedRatio = 0.01
	// maxListed limits the direct topics.
	maxListed = 100
)

// Cause explains cross-AZ records. Detail defaults to a description of Reason.
type Cause struct {
	Reason Reason
	Detail string
}

func (c Cause) proto(bytesPerSecond float64) *walbridgev1.RelayCause {
	return &walbridgev1.RelayCause{
		Reason: string(c.Reason), Detail: cmp.Or(c.Detail, c.Reason.Summary()), Remedy: c.Reason.Remedy(),
		BytesPerSecond: bytesPerSecond,
	}
}

// Sample is the traffic from one leader to one follower during one Interval.
type Sample struct {
	// Replicated and CrossAZ are defined by walbridge.v1.RelayTraffic.
	Replicated, CrossAZ int64
	// Relayed counts the record bytes that went through the relay without a known fault.
	Relayed int64

	causes map[Reason]portion
	topics map[topicReason]int64
}

type portion struct {
	bytes  int64
	detail string // the most recent one
}

type topicReason struct {
	topic  string
	reason Reason
}

// Add attributes cross-AZ record bytes to a cause. Zero bytes record fetches that returned no records. The topic is
// empty unless the bytes were fetched directly.
func (s *Sample) Add(cause Cause, topic string, bytes int64) {
	if s.causes == nil {
		s.causes, s.topics = map[Reason]portion{}, map[topicReason]int64{}
	}
	s.causes[cause.Reason] = portion{s.causes[cause.Reason].bytes + bytes, cause.Detail}
	if topic != "" {
		s.topics[topicReason{topic, cause.Reason}] += bytes
	}
}

func (s Sample) isFaulty() bool {
	var found bool
	var bytes int64
	for reason, p := range s.causes {
		if reason.IsFault() {
			found, bytes = true, bytes+p.bytes
		}
	}
	return found && float64(bytes) >= minFaultRatio*float64(bytes+s.Relayed)
}

// Flow is the replication from a leader to a follower.
type Flow struct {
	Leader, Follower int32
	// Replicated and CrossAZ are the totals since the daemon started.
	Replicated, CrossAZ uint64
	// Samples holds at most Window consecutive samples, oldest first.
	Samples []Sample
}

func (f Flow) rate(bytes int64) float64 {
	return float64(bytes) / (float64(max(1, len(f.Samples))) * Interval.Seconds())
}

func (f Flow) causes() map[Reason]portion {
	causes := map[Reason]portion{}
	for _, s := range f.Samples {
		for reason, p := range s.causes {
			causes[reason] = portion{causes[reason].bytes + p.bytes, p.detail}
		}
	}
	return causes
}

func (f Flow) assess() *walbridgev1.RelayFlow {
	traffic := &walbridgev1.RelayTraffic{ReplicatedBytes: f.Replicated, CrossAzBytes: f.CrossAZ}
	faulty, relayed := 0, 0.0
	for _, s := range f.Samples {
		relayed += f.rate(s.Relayed)
		add(traffic, &walbridgev1.RelayTraffic{
			ReplicatedBytesPerSecond: f.rate(s.Replicated), CrossAzBytesPerSecond: f.rate(s.CrossAZ),
		})
		if s.isFaulty() {
			faulty++
		}
	}
	flow := &walbridgev1.RelayFlow{
		Leader: f.Leader, Follower: f.Follower, Traffic: traffic, Failing: faulty >= minFaultySamples,
	}
	causes := f.causes()
	for _, reason := range slices.Sorted(maps.Keys(causes)) {
		p := causes[reason]
		isCandidate := flow.Failing && reason.IsFault() || !flow.Failing && p.bytes > 0
		if isCandidate && (flow.Cause == nil || f.rate(p.bytes) > flow.Cause.BytesPerSecond) {
			flow.Cause = Cause{reason, p.detail}.proto(f.rate(p.bytes))
		}
	}
	if c := flow.Cause; c != nil && !flow.Failing && c.BytesPerSecond < minorCauseRatio*relayed {
		c.Remedy = ""
	}
	return flow
}

func add(sum, t *walbridgev1.RelayTraffic) {
	sum.ReplicatedBytes += t.GetReplicatedBytes()
	sum.CrossAzBytes += t.GetCrossAzBytes()
	sum.ReplicatedBytesPerSecond += t.GetReplicatedBytesPerSecond()
	sum.CrossAzBytesPerSecond += t.GetCrossAzBytesPerSecond()
	if sum.ReplicatedBytesPerSecond > 0 {
		sum.AvoidedRatio = max(0, 1-sum.CrossAzBytesPerSecond/sum.ReplicatedBytesPerSecond)
	}
}

// Observation is the input of one daemon's verdict.
type Observation struct {
	Broker                  int32
	AgentConnected, Enabled bool
	// RoutingError is set if a routing property is invalid.
	RoutingError string
	// BucketRoute is nil if the route to the buckets is not checked.
	BucketRoute *walbridgev1.BucketRoute
	Flows       []Flow
}

// Assess returns the verdict, its problems and the flows. It omits the direct topics and the savings.
func Assess(o Observation) *walbridgev1.RelayHealth {
	h := &walbridgev1.RelayHealth{Traffic: &walbridgev1.RelayTraffic{}}
	addBucketRoute(h, o.Broker, o.BucketRoute, o.Enabled)
	if !o.AgentConnected {
		return h
	}
	for _, f := range o.Flows {
		h.Flows = append(h.Flows, f.assess())
	}
	addRoutingError(h, o.Broker, o.RoutingError)
	sumFlows(h)
	h.Verdict = verdict(h, o.Enabled)
	return h
}

// DirectTopics returns the topics with the most direct traffic. routes explain those that are direct by policy, and
// list is the value of walbridge.relay.topics. It omits the prices.
func DirectTopics(flows []Flow, routes []*walbridgev1.TopicRoute, list string) []*walbridgev1.DirectTopic {
	topics, followers := map[string]*walbridgev1.DirectTopic{}, map[topicReason][]int32{}
	for _, f := range flows {
		causes, bytes := f.causes(), map[topicReason]int64{}
		for _, s := range f.Samples {
			for key, n := range s.topics {
				bytes[key] += n
			}
		}
		for key, n := range bytes {
			followers[key] = append(followers[key], f.Follower)
			topics[key.topic] = mergeTopics(topics[key.topic], &walbridgev1.DirectTopic{
				Topic: key.topic, Leader: f.Leader, BytesPerSecond: f.rate(n),
				Cause: Cause{key.reason, causes[key.reason].detail}.proto(f.rate(n)),
			})
		}
	}
	top := busiest(slices.Collect(maps.Values(topics)))
	for _, t := range top {
		if reason := Reason(t.Cause.Reason); reason == Policy {
			explainPolicy(t, routes, list)
		} else {
			t.Cause.Detail = describeBrokers("follower", followers[topicReason{t.Topic, reason}]) + ": " + t.Cause.Detail
		}
	}
	return top
}

func busiest(topics []*walbridgev1.DirectTopic) []*walbridgev1.DirectTopic {
	slices.SortFunc(topics, func(a, b *walbridgev1.DirectTopic) int {
		return cmp.Or(cmp.Compare(b.BytesPerSecond, a.BytesPerSecond), cmp.Compare(a.Topic, b.Topic),
			cmp.Compare(a.Leader, b.Leader))
	})
	return topics[:min(len(topics), maxListed)]
}

// sumFlows sorts and sums the flows, and adds their problems.
func sumFlows(h *walbridgev1.RelayHealth) {
	slices.SortFunc(h.Flows, func(a, b *walbridgev1.RelayFlow) int {
		return cmp.Or(cmp.Compare(a.Leader, b.Leader), cmp.Compare(a.Follower, b.Follower))
	})
	for _, f := range h.Flows {
		add(h.Traffic, f.Traffic)
		if f.Failing {
			addProblem(h, f.Cause, []int32{f.Leader}, []int32{f.Follower})
		}
	}
}

func verdict(h *walbridgev1.RelayHealth, enabled bool) walbridgev1.RelayVerdict {
	switch {
	case len(h.Problems) > 0:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_FAILING
	case h.Traffic.AvoidedRatio >= minAvoidedRatio:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_WORKING
	case !enabled:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED
	case h.Traffic.ReplicatedBytesPerSecond == 0:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_IDLE
	default:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_DIRECT
	}
}

// addProblem groups problems by reason and detail. Cooldowns, whose details vary, keep that of the first member.
func addProblem(h *walbridgev1.RelayHealth, cause *walbridgev1.RelayCause, leaders, followers []int32) {
	i := slices.IndexFunc(h.Problems, func(p *walbridgev1.RelayProblem) bool {
		return p.GetCause().GetReason() == cause.GetReason() &&
			(p.GetCause().GetDetail() == cause.GetDetail() || Reason(cause.GetReason()).IsCooldown())
	})
	if i < 0 {
		i, h.Problems = len(h.Problems), append(h.Problems, &walbridgev1.RelayProblem{Cause: cause})
	}
	union := func(a, b []int32) []int32 { return slices.Compact(slices.Sorted(slices.Values(append(a, b...)))) }
	p := h.Problems[i]
	p.Leaders, p.Followers = union(p.Leaders, leaders), union(p.Followers, followers)
}

func addRoutingError(h *walbridgev1.RelayHealth, broker int32, message string) {
	if message != "" {
		addProblem(h, Cause{Misconfigured, "all topics are direct: " + message}.proto(0), []int32{broker}, nil)
	}
}

// Report is a broker's response to a status request.
type Report struct {
	// Status is nil if the request failed with Failure.
	Status  *walbridgev1.RelayStatus
	Failure string
	// NeedsDaemon is set with Failure if the broker has the relay enabled, but its daemon did not respond.
	NeedsDaemon bool
	// Clients is set if the broker's agent responded, with or without a status.
	Clients *walbridgev1.ClientTraffic
	// Selector is set like Clients, unless the broker does not support the replica selector.
	Selector *walbridgev1.SelectorStatus
}

// SumClients returns the client traffic of all brokers. The selector counts as enabled if any broker has it.
func SumClients(reports map[int32]Report) *walbridgev1.ClientTraffic {
	sum := &walbridgev1.ClientTraffic{Total: &walbridgev1.ClientBytes{}, PerSecond: &walbridgev1.ClientBytes{}}
	add := func(sum, b *walbridgev1.ClientBytes) {
		sum.ProducedCrossAz += b.GetProducedCrossAz()
		sum.ConsumedCrossAz += b.GetConsumedCrossAz()
		sum.ConsumedAvoided += b.GetConsumedAvoided()
		sum.UnknownZone += b.GetUnknownZone()
	}
	for _, r := range reports {
		sum.SelectorEnabled = sum.SelectorEnabled || r.Clients.GetSelectorEnabled()
		add(sum.Total, r.Clients.GetTotal())
		add(sum.PerSecond, r.Clients.GetPerSecond())
	}
	return sum
}

// Merge combines the leaders' own assessments, by broker id. It does not modify the reports.
func Merge(reports map[int32]Report) *walbridgev1.RelayHealth {
	h := &walbridgev1.RelayHealth{
		Traffic: &walbridgev1.RelayTraffic{}, DollarsPerHour: proto.Float64(0), Missing: map[int32]string{},
	}
	topics, lists, enabled := map[string]*walbridgev1.DirectTopic{}, map[string]bool{}, false
	usesDaemons := slices.ContainsFunc(slices.Collect(maps.Values(reports)), func(r Report) bool {
		return r.Status != nil || r.NeedsDaemon
	})
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		r := reports[id]
		s := r.Status
		if !usesDaemons && r.Clients != nil { // The accounting and the selector need only the agent.
			continue
		}
		if s == nil {
			if h.Missing[id] = r.Failure; r.NeedsDaemon {
				addProblem(h, Cause{NoDaemon, r.Failure}.proto(0), []int32{id}, nil)
			}
			continue
		}
		if savings := s.GetSavings(); savings == nil || savings.DollarsPerHour == nil {
			h.DollarsPerHour = nil
		} else if h.DollarsPerHour != nil {
			*h.DollarsPerHour += savings.GetDollarsPerHour()
		}
		lists[s.GetRoutingConfig().GetTopics()] = true
		enabled = enabled || s.GetEnabled()
		if own := s.GetHealth(); own != nil {
			h.CrossAzPrice = cmp.Or(h.CrossAzPrice, own.CrossAzPrice)
		}
		addBucketRoute(h, id, s.GetHealth().GetBucketRoutes()[id], s.GetEnabled())
		addRoutingError(h, id, s.GetRoutingConfig().GetError())
		h.Flows = append(h.Flows, s.GetHealth().GetFlows()...)
		for _, t := range s.GetHealth().GetDirectTopics() {
			topics[t.GetTopic()] = mergeTopics(topics[t.GetTopic()], t)
		}
	}
	h.DirectTopics = busiest(slices.Collect(maps.Values(topics)))
	if len(lists) > 1 { // A broker overrides the cluster's value.
		for _, t := range h.DirectTopics {
			t.RelayTopics = ""
		}
	}
	sumFlows(h)
	if usesDaemons || len(h.Missing) < len(reports) {
		h.Verdict = verdict(h, enabled)
	}
	return h
}

// mergeTopics adds the rates and keeps the main cause. The first argument may be nil.
func mergeTopics(a, b *walbridgev1.DirectTopic) *walbridgev1.DirectTopic {
	merged := proto.CloneOf(b)
	merged.BytesPerSecond += a.GetBytesPerSecond()
	if merged.DollarsPerMonth != nil {
		*merged.DollarsPerMonth += a.GetDollarsPerMonth()
	}
	if a.GetCause().GetBytesPerSecond() > b.GetCause().GetBytesPerSecond() {
		merged.Cause = a.GetCause()
		merged.Leader = a.GetLeader()
		merged.RelayTopics = a.GetRelayTopics()
	}
	return merged
}

// explainPolicy replaces the generic cause with the routing decision. A topic that has just become relayed
// still has direct traffic in the window.
func explainPolicy(t *walbridgev1.DirectTopic, routes []*walbridgev1.TopicRoute, list string) {
	for _, r := range routes {
		switch {
		case r.GetTopic() != t.Topic:
		case r.GetRelayed() && r.GetDirectPartitions() == 0:
			t.Cause.Detail, t.Cause.Remedy = "was direct until recently; now relayed", ""
		default:
			t.Cause.Detail, t.Cause.Remedy = r.GetReason(), r.GetRemedy()
			if r.GetRule() == walbridgev1.TopicRule_TOPIC_RULE_NONE {
				t.RelayTopics = topiclist.Append(list, t.Topic)
			}
		}
	}
}
