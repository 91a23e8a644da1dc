package savings

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/bill"
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
	"github.com/walbridge/walbridge/server/relay/cost"
)

// relay implements [bill.Relay].
type relay struct {
	isEnabled bool
	// storages has the options to choose from. An enabled relay has only one.
	storages []storage
}

// newRelay returns the estimator for a measured cluster. The agents do not know the daemons' buckets and latency target,
// so an enabled relay is assumed to use the option that would be recommended for its topics.
func newRelay(c model.Cluster, storages []storage, isEnabled bool) relay {
	r := relay{isEnabled: isEnabled, storages: storages}
	if !isEnabled {
		return r
	}
	flows := selectedFlows(c)
	if len(flows) == 0 {
		flows = crossAZFlows(c)
	}
	r.storages = []storage{r.best(c, flows).storage}
	return r
}

// selectedFlows returns the flows of the selected topics.
func selectedFlows(c model.Cluster) []flow {
	return slices.DeleteFunc(crossAZFlows(c), func(f flow) bool { return !f.routing.IsSelected() })
}

func (r relay) best(c model.Cluster, flows []flow) estimate {
	leaders := groupByLeader(c, flows)
	var estimates []estimate
	for _, s := range r.storages {
		estimates = append(estimates, s.estimate(leaders))
	}
	return estimates[bestOption(estimates)]
}

// bestOption returns the index of the first estimate whose saving is good enough.
func bestOption(estimates []estimate) int {
	var maxSaved float64
	for _, e := range estimates {
		maxSaved = max(maxSaved, e.Saved)
	}
	return slices.IndexFunc(estimates, func(e estimate) bool { return e.Saved >= goodEnough*maxSaved })
}

func (r relay) Running(c model.Cluster) bill.RelayEstimate {
	if !r.isEnabled {
		return bill.RelayEstimate{}
	}
	return r.storages[0].relaySelected(c)
}

// Recommended selects a topic if one of its leaders saves money with it. That selects it on all other leaders too, so the
// result is estimated again.
func (r relay) Recommended(c model.Cluster) bill.RelayEstimate {
	flows := crossAZFlows(c)
	e := r.best(c, flows)
	routing := map[string]model.Routing{}
	maps.Copy(routing, c.Routing)
	for _, f := range flows {
		if e.saved(f) > 0 {
			routing[f.topic] = model.RoutingListed
		}
	}
	c.Routing = routing
	return e.relaySelected(c)
}

// relaySelected estimates the relay for the selected topics, and no others.
func (m storage) relaySelected(c model.Cluster) bill.RelayEstimate {
	flows := selectedFlows(c)
	e := m.estimate(groupByLeader(c, flows))
	result := bill.RelayEstimate{
		SavedShare:   map[bill.TopicLeader]float64{},
		Setup:        fmt.Sprintf("Create %s. Run the daemon on every broker host, with relay: {latency_target: %v}.", e.Buckets, e.target()),
		Warnings:     e.Warnings,
		AddedLatency: time.Duration(e.AddedMS * float64(time.Millisecond)),
	}
	for _, f := range flows {
		if saved := e.saved(f); saved > 0 {
			direct := m.policy.Prices.Dollars(cost.Usage{cost.CrossZone: f.crossAZRate() * month.Seconds()})
			result.SavedShare[bill.TopicLeader{Topic: f.topic, Leader: f.leader}] = saved / direct
		}
	}
	return result
}
