package relay

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// traffic collects the samples from which package health derives the verdict. The zero value is ready for concurrent
// use.
type traffic struct {
	isFailing atomic.Bool

	mu       sync.Mutex
	inbound  map[int32]*inboundFlow  // by leader
	outbound map[int32]*outboundFlow // by follower
}

// inboundFlow is the traffic of this broker's fetchers for one leader.
type inboundFlow struct {
	health.Flow
	current health.Sample
	// wireBytes were exchanged with the leader's daemon since the agent's last message. Adding them together with the
	// agent's counts keeps the two aligned.
	wireBytes   atomic.Int64
	directBytes map[health.Reason]uint64 // since startup
	// cooldown is the agent's description of its latest cooldown, which was active from cooldownFrom to cooldownUntil.
	cooldown                    string
	cooldownFrom, cooldownUntil time.Time
}

// outboundFlow is the traffic of one follower's relayed fetchers.
type outboundFlow struct {
	health.Flow
	sampled peerStats
}

// from returns the flow from a leader, creating it if needed. The caller holds mu.
func (t *traffic) from(leader int32) *inboundFlow {
	if t.inbound == nil {
		t.inbound = map[int32]*inboundFlow{}
	}
	if t.inbound[leader] == nil {
		t.inbound[leader] = &inboundFlow{Flow: health.Flow{Leader: leader}, directBytes: map[health.Reason]uint64{}}
	}
	return t.inbound[leader]
}

// wireCounter returns a function that counts the bytes exchanged with a leader's daemon.
func (t *traffic) wireCounter(leader int32) func(bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.from(leader)
	return func(bytes int) { f.wireBytes.Add(int64(bytes)) }
}

func (f *inboundFlow) add(replicated, crossAZ uint64) {
	f.Replicated, f.CrossAZ = f.Replicated+replicated, f.CrossAZ+crossAZ
	f.current.Replicated += int64(replicated)
	f.current.CrossAZ += int64(crossAZ)
}

// recordFetched attributes the bytes in a message from the agent to their causes.
func (r *Relay) recordFetched(now time.Time, md *clusterMetadata, fetched []*walbridgev1.FetchedTraffic) {
	r.traffic.mu.Lock()
	defer r.traffic.mu.Unlock()
	for leader, f := range r.traffic.inbound {
		f.add(0, uint64(f.wireBytes.Swap(0)))
		if cooldown := md.fallback(leader); cooldown != "" {
			if cooldown != f.cooldown || now.Sub(f.cooldownUntil) > health.Interval {
				f.cooldownFrom = now
			}
			f.cooldown, f.cooldownUntil = cooldown, now
		}
	}
	for _, t := range fetched {
		if md.isSameRack(t.GetLeader()) {
			continue
		}
		f := r.traffic.from(t.GetLeader())
		f.add(t.GetRelayedBytes(), 0)
		f.current.Relayed += int64(t.GetRelayedBytes())
		if t.GetDirectResponses() == 0 {
			continue
		}
		route := r.routeFrom(now, f)
		if route.blocked.Reason != "" {
			f.current.Add(route.blocked, "", 0)
		}
		for topic, bytes := range t.GetDirectBytes() {
			cause := route.directCause(topic)
			f.add(bytes, bytes)
			f.current.Add(cause, topic, int64(bytes))
			f.directBytes[cause.Reason] += bytes
		}
	}
}

// route is the state that explains direct fetches from one leader.
type route struct {
	// blocked is set if no fetch can be relayed. The leader's routes are then unknown.
	blocked, cooldown health.Cause
	// isLagging has the relayed topics, and whether any of their partitions lags.
	isLagging map[string]bool
}

func (r route) directCause(topic string) health.Cause {
	isLagging, isRelayed := r.isLagging[topic]
	switch {
	case r.blocked.Reason != "" && !strings.HasPrefix(topic, "__"): // Internal topics are never relayed.
		return r.blocked
	case !isRelayed:
		return health.Cause{Reason: health.Policy}
	case r.cooldown.Reason != "":
		return r.cooldown
	case isLagging:
		return health.Cause{Reason: health.CatchUp}
	}
	return health.Cause{Reason: health.NotMoved}
}

func (r *Relay) routeFrom(now time.Time, f *inboundFlow) (result route) {
	if err := r.links.check(f.Leader); err != nil {
		return route{blocked: causeOf(err)}
	}
	r.links.mu.Lock()
	defer r.links.mu.Unlock()
	l := r.links.byLeader[f.Leader]
	if l == nil {
		return route{blocked: causeOf(errNotConnected)}
	}
	result.isLagging = map[string]bool{}
	for _, t := range l.routes.GetTopics() {
		result.isLagging[t.GetName()] = len(t.GetLaggingPartitions()) > 0
	}
	switch {
	case now.Sub(f.cooldownUntil) > health.Interval: // Until then, the agent's counts include the cooldown.
	case strings.HasSuffix(f.cooldown, noBucketCause):
		result.cooldown = health.Cause{Reason: health.StoreUnavailable, Detail: noBucketCause}
	case strings.Contains(f.cooldown, "metadata.version"):
		result.cooldown = health.Cause{Reason: health.Incompatible, Detail: f.cooldown}
	case f.cooldownFrom.Sub(l.lastErrAt) < retryDelay: // The agent saw only a closed or rejected connection.
		result.cooldown = causeOf(l.lastErr)
	default:
		result.cooldown = health.Cause{Reason: health.Slow, Detail: f.cooldown}
	}
	return result
}

// causeOf classifies the error of a connection to a peer's daemon.
func causeOf(err error) health.Cause {
	reason := health.PeerUnreachable
	if op, ok := errors.AsType[*net.OpError](err); isTimeout(err) && (!ok || op.Op != "dial") {
		reason = health.Slow
	}
	return health.Cause{Reason: health.Of(err, reason), Detail: err.Error()}
}

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// endSample starts a new sample of every flow.
func (t *traffic) endSample(peers map[int32]peerStats) {
	t.mu.Lock()
	defer t.mu.Unlock()
	push := func(f *health.Flow, s health.Sample) { // It copies, because assessments keep reading the old slice.
		f.Samples = append(slices.Clone(f.Samples[max(0, len(f.Samples)+1-health.Window):]), s)
	}
	for _, f := range t.inbound {
		push(&f.Flow, f.current)
		f.current = health.Sample{}
	}
	if t.outbound == nil {
		t.outbound = map[int32]*outboundFlow{}
	}
	for follower, p := range peers {
		if t.outbound[follower] == nil {
			if p.storedBytes == 0 && len(p.inlineBytes) == 0 {
				continue
			}
			t.outbound[follower] = &outboundFlow{Flow: health.Flow{Follower: follower}}
		}
		f := t.outbound[follower]
		s := health.Sample{Relayed: max(0, p.storedBytes-f.sampled.storedBytes)}
		for name, total := range p.inlineBytes {
			reason, bytes := health.Reason(name), int64(total-f.sampled.inlineBytes[name])
			if bytes > 0 {
				s.Add(health.Cause{Reason: reason}, "", bytes)
			}
			if !reason.IsFault() {
				s.Relayed += bytes
			}
		}
		push(&f.Flow, s)
		f.sampled = p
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
	for _, f := range r.traffic.inbound {
		f.Follower = o.Broker
		o.Flows = append(o.Flows, f.Flow)
	}
	for _, f := range r.traffic.outbound {
		f.Leader = o.Broker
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
		r.traffic.endSample(r.stats.snapshot())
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
