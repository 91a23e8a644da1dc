package relay

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
	"github.com/walbridge/walbridge/server/relay/routing"
)

// traffic collects the samples from which package health derives the verdict. The zero value is ready for concurrent
// use.
type traffic struct {
	isFailing atomic.Bool

	mu    sync.Mutex
	flows map[int32]*flow // by follower; those in the same rack are omitted
}

// flow is the traffic to one follower.
type flow struct {
	health.Flow
	current     health.Sample
	directBytes map[health.Reason]uint64 // since startup
	// fetchers and blocked are from the agent's latest request. blocked is set if all fetches are direct.
	fetchers uint32
	blocked  health.Cause
}

func (f *flow) add(replicated, crossAZ uint64) {
	f.Replicated, f.CrossAZ = f.Replicated+replicated, f.CrossAZ+crossAZ
	f.current.Replicated += int64(replicated)
	f.current.CrossAZ += int64(crossAZ)
}

// recordServed attributes the bytes in a request from the agent to their causes.
func (r *Relay) recordServed(md *metadata, followers []*walbridgev1.FollowerTraffic) {
	table := r.router.current(time.Now())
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
		r.stats.addServed(served)
		r.informStore(served)
		if r.traffic.flows[id] == nil {
			r.traffic.flows[id] = &flow{
				Flow: health.Flow{Leader: r.opts.BrokerID, Follower: id}, directBytes: map[health.Reason]uint64{},
			}
		}
		r.traffic.flows[id].record(served, blockedCause(md, served), table)
	}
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
	case state == nil && md.enabled:
		return health.Cause{Reason: health.NoAgent}
	case state == nil || state.GetReason() == string(health.Disabled):
		return health.Cause{Reason: health.Disabled}
	case !md.isCrossAZ(served.GetBrokerId()):
		return health.Cause{Reason: health.NoRack}
	case state.GetReason() != "":
		return health.Cause{Reason: health.Parse(state.GetReason(), health.Slow), Detail: state.GetDetail()}
	}
	return health.Cause{}
}

func (f *flow) record(served *walbridgev1.FollowerTraffic, blocked health.Cause, table *routingTable) {
	f.fetchers, f.blocked = served.GetFetchers(), blocked
	f.add(0, served.GetPointerBytes())
	if blocked.Reason != "" && !blocked.Reason.IsCooldown() { // It is a fault even if no records are produced.
		f.current.Add(blocked, "", 0)
	}
	for _, t := range served.GetTopics() {
		f.add(t.GetStoredBytes(), 0)
		f.current.Relayed += int64(t.GetStoredBytes())
		for name, bytes := range t.GetInlineBytes() {
			reason := health.Parse(name, health.StoreTimeout)
			f.add(bytes, bytes)
			if f.current.Add(health.Cause{Reason: reason}, "", int64(bytes)); !reason.IsFault() {
				f.current.Relayed += int64(bytes)
			}
		}
		if bytes := t.GetDirectBytes(); bytes > 0 {
			cause := f.directCause(t, table)
			f.add(bytes, bytes)
			f.current.Add(cause, t.GetName(), int64(bytes))
			f.directBytes[cause.Reason] += bytes
		}
	}
}

func (f *flow) directCause(t *walbridgev1.ServedTopic, table *routingTable) health.Cause {
	var id routing.TopicID
	copy(id[:], t.GetTopicId())
	isRelayed := table.topics[id].Relayed
	switch {
	// Internal topics are never relayed, and a cooldown affects only the topics that are.
	case f.blocked.Reason != "" && !strings.HasPrefix(t.GetName(), "__") && (isRelayed || !f.blocked.Reason.IsCooldown()):
		return f.blocked
	case table.lagging[laggingKey{id, f.Follower}]:
		return health.Cause{Reason: health.CatchUp}
	case !isRelayed || table.topics[id].DirectPartitions > 0:
		return health.Cause{Reason: health.Policy}
	}
	return health.Cause{Reason: health.NotMoved}
}

// endSample starts a new sample of every flow.
func (t *traffic) endSample() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.flows { // It copies the samples, because assessments keep reading the old slice.
		f.Samples = append(slices.Clone(f.Samples[max(0, len(f.Samples)+1-health.Window):]), f.current)
		f.current = health.Sample{}
	}
}

// describe adds a follower's current state to its status.
func (t *traffic) describe(peer *walbridgev1.RelayPeer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.flows[peer.GetBrokerId()]; f != nil {
		peer.Fetchers, peer.FallbackReason = f.fetchers, cmp.Or(f.blocked.Detail, f.blocked.Reason.Summary())
	}
}

// observe returns the input of the verdict.
func (r *Relay) observe() health.Observation {
	o := health.Observation{Broker: r.opts.BrokerID}
	if md := r.metadata.Load(); md != nil {
		o.AgentConnected, o.Enabled, o.RoutingError = true, md.enabled, md.routingConfig.GetError()
	}
	r.traffic.mu.Lock()
	defer r.traffic.mu.Unlock()
	for _, f := range r.traffic.flows {
		o.Flows = append(o.Flows, f.Flow)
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
