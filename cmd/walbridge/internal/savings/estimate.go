package savings

import (
	"math"
	"time"

	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

// leader is the load of one broker: of all topics that may be relayed, and of the explicitly enabled ones.
type leader struct{ eligible, enabled inlinepolicy.Load }

// groupByLeader returns the brokers that lead a partition that may be relayed.
func groupByLeader(flows []flow) map[int32]leader {
	eligible, enabled := map[int32][]flow{}, map[int32][]flow{}
	for _, f := range flows {
		if !f.routing.isDirect() {
			eligible[f.leader] = append(eligible[f.leader], f)
		}
		if f.routing == RoutingEnabled {
			enabled[f.leader] = append(enabled[f.leader], f)
		}
	}
	leaders := map[int32]leader{}
	for id := range eligible {
		leaders[id] = leader{eligible: sumLoad(eligible[id]), enabled: sumLoad(enabled[id])}
	}
	return leaders
}

// sumLoad returns the load of one leader's flows. It assumes that every follower reads every object.
func sumLoad(flows []flow) inlinepolicy.Load {
	if len(flows) == 0 {
		return inlinepolicy.Load{}
	}
	var rate, crossAZRate float64
	followers := map[int32]bool{}
	for _, f := range flows {
		rate, crossAZRate = rate+f.rate, crossAZRate+f.crossAZRate()
		for _, id := range f.followers {
			followers[id] = true
		}
	}
	return inlinepolicy.Load{Rate: rate, Followers: crossAZRate / rate, Reads: float64(len(followers))}
}

// model applies the daemon's policy to a steady load on a storage class.
type model struct {
	class  storageClass
	policy inlinepolicy.Policy
	// measured replaces the latency of the class, unless it is nil.
	measured *Latencies
}

// plan describes how a leader stores a load. It is zero if the records are sent inline.
type plan struct {
	// rate and objectRate are the bytes and the objects stored per second.
	rate, objectRate float64
	// readers is the number of followers that read each object.
	readers float64
	added   time.Duration
	// isAutomatic reports whether the load includes the topics without an explicit setting.
	isAutomatic bool
}

func (m model) plan(load inlinepolicy.Load) plan {
	if load.Rate == 0 {
		return plan{}
	}
	objectSize := float64(m.policy.ObjectSize(load))
	// A low rate does not fill an object within the target, which is the longest interval.
	bytes := int(min(objectSize, load.Rate*m.policy.Target.Seconds()))
	write, read := m.class.latency.Put.Median(bytes), m.class.latency.Get.Median(bytes)
	if m.measured != nil {
		write, read = m.measured.medians(bytes)
	}
	latency := inlinepolicy.Latency{Write: write, Round: read + followerTime}
	interval := m.policy.Interval(latency, load)
	objects := max(1, math.Round(load.Rate*interval.Seconds()/objectSize))
	p := plan{
		rate: load.Rate, objectRate: objects / interval.Seconds(), readers: load.Reads, added: m.policy.Added(latency, interval),
	}
	if !m.policy.IsWorthStoring(m.upload(p, load.Rate*interval.Seconds(), load.Followers)) {
		return plan{}
	}
	return p
}

// upload returns some bytes of a plan's load with their share of its requests.
func (m model) upload(p plan, bytes, followers float64) inlinepolicy.Upload {
	objects, attempts := p.objectRate*bytes/p.rate, 1+m.class.hedged
	return inlinepolicy.Upload{
		Bytes: bytes, Fetched: bytes * followers, Attempts: attempts,
		Writes: objects * attempts, Reads: objects * p.readers,
	}
}

// monthlySaving returns the USD that a plan saves on a part of its load, in bytes per second.
func (m model) monthlySaving(p plan, rate, followers float64) float64 {
	if p.rate == 0 {
		return 0
	}
	u, prices := m.upload(p, rate*month.Seconds(), followers), m.policy.Prices
	return prices.Dollars(cost.Usage{cost.CrossZone: u.Fetched}) - prices.Dollars(m.policy.Usage(u))
}

// estimate is an Option with the plan of each leader.
type estimate struct {
	Option
	model
	plans map[int32]plan
}

func (m model) estimate(leaders map[int32]leader) estimate {
	e := estimate{
		Option: Option{Class: m.class.name, Buckets: m.class.buckets, TargetMS: m.policy.Target.Milliseconds()},
		model:  m, plans: map[int32]plan{},
	}
	e.BucketLatency = "assumed"
	if m.measured != nil {
		e.BucketLatency = "measured"
	}
	var rate, objectRate float64
	for id, l := range leaders {
		load, p := l.enabled, m.plan(l.enabled)
		e.Certain += m.monthlySaving(p, load.Rate, load.Followers)
		if l.eligible.Rate >= m.policy.MinRate(l.eligible) {
			load, p = l.eligible, m.plan(l.eligible)
			p.isAutomatic = true
		}
		e.plans[id] = p
		e.Saved += m.monthlySaving(p, load.Rate, load.Followers)
		e.AddedMS = max(e.AddedMS, p.added.Seconds()*1000)
		rate, objectRate = rate+p.rate, objectRate+p.objectRate
	}
	e.Conditional = e.Saved - e.Certain
	if objectRate > 0 {
		e.ObjectBytes = int64(math.Round(rate / objectRate))
	}
	return e
}

// saved returns a flow's monthly saving in USD.
func (e estimate) saved(f flow) float64 {
	p := e.plans[f.leader]
	if f.routing.isDirect() || f.routing != RoutingEnabled && !p.isAutomatic {
		return 0
	}
	return e.monthlySaving(p, f.rate, float64(len(f.followers)))
}
