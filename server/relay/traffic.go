package relay

import (
	"cmp"
	"context"
	"encoding/base64"
	"sync"
	"sync/atomic"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// maxTopics bounds the per-topic counters. Further topics are aggregated under an empty id.
const maxTopics = 10_000

// traffic counts the replication from this broker to followers in other racks. The agent reports the changes of its own
// ledger, and traffic sums them. The status, the savings and the metrics are all derived from these sums. The zero value
// is ready for concurrent use.
type traffic struct {
	// isFailing is the result of the latest assessment.
	isFailing atomic.Bool

	mu sync.Mutex
	// flows is keyed by the follower's broker id.
	flows map[int32]*flow
	// topics is keyed by the raw bytes of the topic id.
	topics map[string]topicBytes
}

// topicBytes counts the records that followers have fetched from one topic on the relayed route.
type topicBytes struct {
	name           string
	stored, inline uint64
}

// recordServed counts what the leader has served to its followers since the agent's previous request.
func (r *Relay) recordServed(md *metadata, followers []*walbridgev1.FollowerTraffic) {
	table := r.topics.current(time.Now())
	r.traffic.mu.Lock()
	defer r.traffic.mu.Unlock()
	// A follower that is missing from the request is no longer fetching.
	for _, f := range r.traffic.flows {
		f.fetchers = 0
		f.blocked = health.Cause{}
	}
	for _, served := range followers {
		if md.isSameRack(served.GetBrokerId()) {
			continue
		}
		r.traffic.addTopics(served.GetTopics())
		r.informStore(served)
		blocked := r.suspension()
		if blocked.Reason == "" {
			blocked = blockedCause(md, served)
		}
		r.traffic.flowTo(served.GetBrokerId()).record(served, blocked, table)
	}
}

// flowTo returns a follower's flow, which it creates if necessary. The caller holds mu.
func (t *traffic) flowTo(follower int32) *flow {
	if t.flows == nil {
		t.flows = map[int32]*flow{}
	}
	if t.flows[follower] == nil {
		t.flows[follower] = &flow{follower: follower, bytes: counters{}}
	}
	return t.flows[follower]
}

// addTopics counts the records that were fetched on the relayed route. The caller holds mu.
func (t *traffic) addTopics(topics []*walbridgev1.ServedTopic) {
	if t.topics == nil {
		t.topics = map[string]topicBytes{}
	}
	for _, served := range topics {
		if served.GetStoredBytes() == 0 && len(served.GetInlineBytes()) == 0 {
			continue
		}
		id := string(served.GetTopicId())
		name := served.GetName()
		_, isKnown := t.topics[id]
		if !isKnown && len(t.topics) >= maxTopics {
			id = ""
			name = ""
		}
		total := t.topics[id]
		total.name = name
		total.stored += served.GetStoredBytes()
		for _, bytes := range served.GetInlineBytes() {
			total.inline += bytes
		}
		t.topics[id] = total
	}
}

// Topics returns the bytes that followers fetched from each topic on the relayed route, in unspecified order.
func (r *Relay) Topics() []*walbridgev1.RelayTopic {
	r.traffic.mu.Lock()
	defer r.traffic.mu.Unlock()
	var topics []*walbridgev1.RelayTopic
	for id, total := range r.traffic.topics {
		topics = append(topics, &walbridgev1.RelayTopic{
			TopicId:     base64.RawURLEncoding.EncodeToString([]byte(id)), // Kafka prints topic ids in this form.
			Name:        total.name,
			StoredBytes: total.stored,
			InlineBytes: total.inline,
		})
	}
	return topics
}

// informStore passes a follower's round trips and read failures to the store.
func (r *Relay) informStore(served *walbridgev1.FollowerTraffic) {
	store := r.store.Load()
	if store == nil {
		return
	}
	for _, micros := range served.GetRoundMicros() {
		store.ObserveRound(time.Duration(micros) * time.Microsecond)
	}
	for _, topic := range served.GetTopics() {
		if topic.GetInlineBytes()[string(health.ReadFailed)] > 0 {
			store.ReportReadFailure()
			return
		}
	}
}

// blockedCause returns why a follower cannot use the relay at all, or the zero value if it can.
func blockedCause(md *metadata, served *walbridgev1.FollowerTraffic) health.Cause {
	// A follower that has the relay enabled sends its state with its fetches.
	state := served.GetState()
	switch {
	case state == nil:
		return health.Cause{Reason: health.Disabled}
	case md.rack == "":
		return health.Cause{Reason: health.Misconfigured, Detail: "broker.rack is not set on the leader"}
	case !md.isCrossAZ(served.GetBrokerId()):
		return health.Cause{Reason: health.Misconfigured, Detail: "broker.rack is not set on the follower"}
	case state.GetReason() != "":
		return health.Cause{Reason: health.Parse(state.GetReason(), health.Slow), Detail: state.GetDetail()}
	}
	return health.Cause{}
}

// endSample ends the current sample of every flow.
func (t *traffic) endSample() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.flows {
		f.endSample()
	}
}

// total returns the sum of all followers' counters.
func (t *traffic) total() counters {
	t.mu.Lock()
	defer t.mu.Unlock()
	total := counters{}
	for _, f := range t.flows {
		for key, bytes := range f.bytes {
			total[key] += bytes
		}
	}
	return total
}

// describeCounters adds the bytes that a follower has fetched on the relayed route to its status.
func (t *traffic) describeCounters(peer *walbridgev1.RelayPeer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.flows[peer.GetBrokerId()]
	if f == nil {
		return
	}
	peer.StoredBytes = f.bytes.sum(pathStore)
	peer.InlineBytes = map[string]uint64{}
	for key, bytes := range f.bytes {
		if key.path == pathInline {
			peer.InlineBytes[string(key.reason)] = bytes
		}
	}
}

// describeFetchers adds a follower's state, as of the agent's latest request, to its status.
func (t *traffic) describeFetchers(peer *walbridgev1.RelayPeer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.flows[peer.GetBrokerId()]
	if f == nil {
		return
	}
	peer.Fetchers = f.fetchers
	peer.DirectReason = cmp.Or(f.blocked.Detail, f.blocked.Reason.Summary())
}

// observe returns the input of the verdict.
func (r *Relay) observe() health.Observation {
	observation := health.Observation{Broker: r.opts.BrokerID, BucketRoute: r.bucketRoute()}
	md := r.metadata.Load()
	if md != nil {
		observation.AgentConnected = true
		observation.Enabled = md.isEnabled
		observation.RoutingError = md.routingConfig.GetError()
	}
	r.traffic.mu.Lock()
	defer r.traffic.mu.Unlock()
	for follower, f := range r.traffic.flows {
		observation.Flows = append(observation.Flows, health.Flow{
			Leader:     r.opts.BrokerID,
			Follower:   follower,
			Replicated: f.bytes.replicated(),
			CrossAZ:    f.bytes.crossAZ(),
			Samples:    f.samples,
		})
	}
	return observation
}

// monitorHealth samples the traffic until ctx is done. While the relay is failing, it logs each reason once.
func (r *Relay) monitorHealth(ctx context.Context) {
	loggedReasons := map[string]bool{}
	tick := time.Tick(health.Interval)
	for {
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
		r.traffic.endSample()
		problems := health.Assess(r.observe()).GetProblems()
		for _, problem := range problems {
			reason := problem.GetCause().GetReason()
			if !loggedReasons[reason] {
				loggedReasons[reason] = true
				r.opts.Logger.Warn("relay: failing; records cross AZs", "reason", reason,
					"detail", health.DescribeProblem(problem), "remedy", problem.GetCause().GetRemedy())
			}
		}
		isFailing := len(problems) > 0
		wasFailing := r.traffic.isFailing.Swap(isFailing)
		if wasFailing && !isFailing {
			clear(loggedReasons)
			r.opts.Logger.Info("relay: no longer failing")
		}
	}
}
