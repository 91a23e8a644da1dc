package relay

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// maxTopics bounds the per-topic counters. Further topics are aggregated under an empty id.
const maxTopics = 10_000

// path is how bytes reach a follower. The values appear in metric labels.
type path string

const (
	pathStore   path = "store"
	pathPointer path = "pointer"
	pathInline  path = "inline"
	pathDirect  path = "direct"
)

// counter identifies a byte count. Only the inline and direct paths have a reason.
type counter struct {
	path   path
	reason health.Reason
}

// counters holds bytes since startup. The status, the savings and the metrics are all derived from it.
type counters map[counter]uint64

func (c counters) sum(paths ...path) (bytes uint64) {
	for key, n := range c {
		if slices.Contains(paths, key.path) {
			bytes += n
		}
	}
	return bytes
}

func (c counters) replicated() uint64 { return c.sum(pathStore, pathInline, pathDirect) }
func (c counters) crossAZ() uint64    { return c.sum(pathPointer, pathInline, pathDirect) }
func (c counters) avoided() uint64    { return c.replicated() - min(c.crossAZ(), c.replicated()) }

// traffic is the daemon's view of the agent's ledger: it sums the reported changes, and derives the reasons of direct
// fetches. The zero value is ready for concurrent use.
type traffic struct {
	isFailing atomic.Bool

	mu     sync.Mutex
	flows  map[int32]*flow       // by follower; those in the same rack are omitted
	topics map[string]topicBytes // by id
}

type topicBytes struct {
	name           string
	stored, inline uint64
}

// flow is the traffic to one follower.
type flow struct {
	follower int32
	bytes    counters
	// samples and current are the recent traffic, from which package health derives the verdict.
	samples []health.Sample
	current health.Sample
	// fetchers and blocked are from the agent's latest request. blocked is set if all fetches are direct.
	fetchers uint32
	blocked  health.Cause
	// isSwitching is set if the current sample has direct fetches that should be relayed, and switchingSamples counts
	// such samples in a row. A route change causes a few.
	isSwitching      bool
	switchingSamples int
}

// add counts bytes in the totals and in the current sample. The topic is empty unless they were fetched directly.
func (f *flow) add(p path, cause health.Cause, topic string, bytes uint64) {
	f.bytes[counter{p, cause.Reason}] += bytes
	if p != pathPointer {
		f.current.Replicated += int64(bytes)
	}
	if p != pathStore {
		f.current.CrossAZ += int64(bytes)
	}
	if p == pathStore || p == pathInline && !cause.Reason.IsFault() {
		f.current.Relayed += int64(bytes)
	}
	if cause.Reason != "" {
		f.current.Add(cause, topic, int64(bytes))
	}
}

// recordServed attributes the bytes in a request from the agent to their causes.
func (r *Relay) recordServed(md *metadata, followers []*walbridgev1.FollowerTraffic) {
	table := r.topics.current(time.Now())
	r.traffic.mu.Lock()
	defer r.traffic.mu.Unlock()
	if r.traffic.flows == nil {
		r.traffic.flows = map[int32]*flow{}
	}
	for _, f := range r.traffic.flows {
		f.fetchers, f.blocked = 0, health.Cause{}
	}
	for _, served := range followers {
		id := served.GetBrokerId()
		if md.isSameRack(id) {
			continue
		}
		r.traffic.addTopics(served.GetTopics())
		r.informStore(served)
		if r.traffic.flows[id] == nil {
			r.traffic.flows[id] = &flow{follower: id, bytes: counters{}}
		}
		blocked := r.suspension()
		if blocked.Reason == "" {
			blocked = blockedCause(md, served)
		}
		r.traffic.flows[id].record(served, blocked, table)
	}
}

// addTopics counts the records that were fetched on the relayed route. The caller holds mu.
func (t *traffic) addTopics(served []*walbridgev1.ServedTopic) {
	if t.topics == nil {
		t.topics = map[string]topicBytes{}
	}
	for _, s := range served {
		if s.GetStoredBytes() == 0 && len(s.GetInlineBytes()) == 0 {
			continue
		}
		id, name := string(s.GetTopicId()), s.GetName()
		if _, known := t.topics[id]; !known && len(t.topics) >= maxTopics {
			id, name = "", ""
		}
		topic := topicBytes{name, t.topics[id].stored + s.GetStoredBytes(), t.topics[id].inline}
		for _, bytes := range s.GetInlineBytes() {
			topic.inline += bytes
		}
		t.topics[id] = topic
	}
}

// Topics returns the bytes that followers fetched from each topic on the relayed route, in unspecified order.
func (r *Relay) Topics() (all []*walbridgev1.RelayTopic) {
	r.traffic.mu.Lock()
	defer r.traffic.mu.Unlock()
	for id, t := range r.traffic.topics {
		all = append(all, &walbridgev1.RelayTopic{
			TopicId: base64.RawURLEncoding.EncodeToString([]byte(id)), Name: t.name,
			StoredBytes: t.stored, InlineBytes: t.inline,
		})
	}
	return all
}

// informStore passes a follower's round trips and read failures to the store.
func (r *Relay) informStore(served *walbridgev1.FollowerTraffic) {
	s := r.store.Load()
	if s == nil {
		return
	}
	for _, micros := range served.GetRoundMicros() {
		s.ObserveRound(time.Duration(micros) * time.Microsecond)
	}
	if slices.ContainsFunc(served.GetTopics(), func(t *walbridgev1.ServedTopic) bool {
		return t.GetInlineBytes()[string(health.ReadFailed)] > 0
	}) {
		s.ReportReadFailure()
	}
}

// blockedCause returns why a follower fetches all topics directly, or the zero value.
func blockedCause(md *metadata, served *walbridgev1.FollowerTraffic) health.Cause {
	switch state := served.GetState(); {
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

func (f *flow) record(served *walbridgev1.FollowerTraffic, blocked health.Cause, table *topicTable) {
	f.fetchers, f.blocked = served.GetFetchers(), blocked
	f.add(pathPointer, health.Cause{}, "", served.GetPointerBytes())
	if blocked.Reason != "" && !blocked.Reason.IsCooldown() { // It is a fault even if no records are produced.
		f.current.Add(blocked, "", 0)
	}
	for _, t := range served.GetTopics() {
		f.add(pathStore, health.Cause{}, "", t.GetStoredBytes())
		for name, bytes := range t.GetInlineBytes() {
			f.add(pathInline, health.Cause{Reason: health.Parse(name, health.StoreUnavailable)}, "", bytes)
		}
		if bytes := t.GetDirectBytes(); bytes > 0 {
			f.add(pathDirect, f.directCause(t, table), t.GetName(), bytes)
		}
	}
}

func (f *flow) directCause(t *walbridgev1.ServedTopic, table *topicTable) health.Cause {
	var id topicID
	copy(id[:], t.GetTopicId())
	reported := table.topics[id]
	switch {
	// Internal topics are never relayed, and a cooldown affects only the topics that are.
	case f.blocked.Reason != "" && !strings.HasPrefix(t.GetName(), "__") && (reported.GetRelayed() || !f.blocked.Reason.IsCooldown()):
		return f.blocked
	case reported.isCatchingUp(f.follower):
		return health.Cause{Reason: health.CatchUp}
	case !reported.isWhollyRelayed():
		return health.Cause{Reason: health.Policy}
	}
	if f.isSwitching = true; f.switchingSamples >= health.Window {
		return health.Cause{Reason: health.Slow, Detail: "partitions of relayed topics are still fetched directly"}
	}
	return health.Cause{Reason: health.CatchUp}
}

// endSample starts a new sample of every flow.
func (t *traffic) endSample() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.flows { // It copies the samples, because assessments keep reading the old slice.
		f.samples = append(slices.Clone(f.samples[max(0, len(f.samples)+1-health.Window):]), f.current)
		if f.switchingSamples++; !f.isSwitching {
			f.switchingSamples = 0
		}
		f.current, f.isSwitching = health.Sample{}, false
	}
}

// total returns the sum of all followers' counters.
func (t *traffic) total() counters {
	t.mu.Lock()
	defer t.mu.Unlock()
	total := counters{}
	for _, f := range t.flows {
		for key, n := range f.bytes {
			total[key] += n
		}
	}
	return total
}

// describe adds a follower's counters and current state to its status.
func (t *traffic) describe(peer *walbridgev1.RelayPeer, isConnected bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.flows[peer.GetBrokerId()]
	if f == nil {
		return
	}
	peer.StoredBytes, peer.InlineBytes = f.bytes.sum(pathStore), map[string]uint64{}
	for key, n := range f.bytes {
		if key.path == pathInline {
			peer.InlineBytes[string(key.reason)] = n
		}
	}
	if isConnected {
		peer.Fetchers, peer.FallbackReason = f.fetchers, cmp.Or(f.blocked.Detail, f.blocked.Reason.Summary())
	}
}

// observe returns the input of the verdict.
func (r *Relay) observe() health.Observation {
	o := health.Observation{Broker: r.opts.BrokerID, BucketRoute: r.bucketRoute()}
	if md := r.metadata.Load(); md != nil {
		o.AgentConnected, o.Enabled, o.RoutingError = true, md.enabled, md.routingConfig.GetError()
	}
	r.traffic.mu.Lock()
	defer r.traffic.mu.Unlock()
	for id, f := range r.traffic.flows {
		o.Flows = append(o.Flows, health.Flow{
			Leader: o.Broker, Follower: id, Replicated: f.bytes.replicated(), CrossAZ: f.bytes.crossAZ(), Samples: f.samples,
		})
	}
	return o
}

// monitorHealth samples the traffic until ctx is done. It logs each reason once while the relay is failing.
func (r *Relay) monitorHealth(ctx context.Context) {
	logged := map[string]bool{}
	for tick := time.Tick(health.Interval); ; {
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
		r.traffic.endSample()
		problems := health.Assess(r.observe()).GetProblems()
		for _, p := range problems {
			if reason := p.GetCause().GetReason(); !logged[reason] {
				logged[reason] = true
				r.opts.Logger.Warn("relay: failing; records cross AZs", "reason", reason,
					"detail", health.DescribeProblem(p), "remedy", p.GetCause().GetRemedy())
			}
		}
		if r.traffic.isFailing.Swap(len(problems) > 0) && len(problems) == 0 {
			clear(logged)
			r.opts.Logger.Info("relay: no longer failing")
		}
	}
}
