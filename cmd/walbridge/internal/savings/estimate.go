package savings

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
)

// leader is the load of one broker: of all topics that are selected or worth selecting, and of the selected ones.
type leader struct {
	rack               string
	eligible, selected inlinepolicy.Load
}

// groupByLeader returns the brokers that lead a partition that may be relayed.
func groupByLeader(c model.Cluster, flows []flow) map[int32]leader {
	a := c.Assumptions.WithDefaults()
	eligible, selected := map[int32][]inlinepolicy.Flow{}, map[int32][]inlinepolicy.Flow{}
	for _, f := range flows {
		modeled := inlinepolicy.Flow{
			Rate: f.rate, Batches: f.rate / float64(a.BatchSize), Partitions: 1, Followers: map[int32]int{},
		}
		for _, id := range f.followers {
			modeled.Followers[id] = 1
		}
		if f.isEligible {
			eligible[f.leader] = append(eligible[f.leader], modeled)
		}
		if f.routing.IsSelected() {
			selected[f.leader] = append(selected[f.leader], modeled)
		}
	}
	leaders := map[int32]leader{}
	for id := range eligible {
		leaders[id] = leader{
			c.Brokers[id].Zone, inlinepolicy.NewLoad(eligible[id], a.Fetchers), inlinepolicy.NewLoad(selected[id], a.Fetchers),
		}
	}
	return leaders
}

// storage applies the daemon's policy to a steady load on a storage class.
type storage struct {
	class  storageClass
	policy inlinepolicy.Policy
	// measured replaces the latency of the class, unless it is nil.
	measured    *Latencies
	burstFactor float64
}

// plan describes how a leader stores a load. It is zero if the records are sent inline.
type plan struct {
	inlinepolicy.Plan
	added time.Duration
	// saved is the monthly saving in USD, on a load with this cross-AZ rate in bytes per second.
	saved, crossAZRate float64
	// hasRecommended reports whether the load includes the recommended topics, besides the selected ones.
	hasRecommended bool
}

func (m storage) plan(load inlinepolicy.Load) (p plan) {
	p.Plan, p.added = m.policy.Forecast(load, m.burstFactor, m.medians)
	p.saved, p.crossAZRate = m.policy.Saved(p.Second)*month.Seconds(), load.Rate*load.Followers
	return p
}

func (m storage) medians(bytes int) (write, read time.Duration) {
	if m.measured != nil {
		return m.measured.medians(bytes)
	}
	return m.class.latency.Medians(bytes)
}

// estimate is an Option with the plan of each leader.
type estimate struct {
	Option
	storage
	plans map[int32]plan
}

func (m storage) estimate(leaders map[int32]leader) estimate {
	e := estimate{
		Option:  Option{Class: m.class.name, Buckets: m.class.buckets, TargetMS: m.policy.Target.Milliseconds()},
		storage: m, plans: map[int32]plan{},
	}
	e.BucketLatency = "assumed"
	if m.measured != nil {
		e.BucketLatency = "measured"
	}
	var written, writes float64
	byRack := map[string][]inlinepolicy.Plan{}
	for id, l := range leaders {
		p := m.plan(l.selected)
		if l.eligible.Rate >= m.policy.MinRate(l.eligible) {
			p = m.plan(l.eligible)
			p.hasRecommended = true
		}
		e.plans[id], byRack[l.rack] = p, append(byRack[l.rack], p.Plan)
		e.Saved, e.AddedMS = e.Saved+p.saved, max(e.AddedMS, p.added.Seconds()*1000)
		written, writes = written+p.Second.Bytes*p.Second.Attempts, writes+p.Second.Writes
	}
	if writes > 0 {
		e.ObjectBytes = int64(math.Round(written / writes))
	}
	s := m.policy.Sizing(slices.Collect(maps.Values(byRack)), inlinepolicy.DefaultBufferSize)
	e.Reads, e.Writes, e.ReadLimit, e.WriteLimit, e.Cores = s.Reads, s.Writes, s.ReadLimit, s.WriteLimit, s.Cores
	e.FetcherFactor, e.BufferSize, e.Warnings = s.FetcherFactor, s.BufferSize, s.Warnings
	return e
}

// saved returns a flow's share of its leader's monthly saving, in USD.
func (e estimate) saved(f flow) float64 {
	p := e.plans[f.leader]
	if p.saved == 0 || !f.isEligible || !f.routing.IsSelected() && !p.hasRecommended {
		return 0
	}
	return p.saved * f.crossAZRate() / p.crossAZRate
}
