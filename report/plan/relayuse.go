package plan

import (
	"slices"

	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/report/ledger"
	"github.com/walbridge/walbridge/report/plan/relaycost"
)

// relaySetup predicts what the relay saves with one kind of bucket and one latency target. [relaycost.Setup] implements it. The
// plan calls it again after each action, because the saving depends on each leader's load.
type relaySetup interface {
	Selected(cluster.Cluster) relaycost.Estimate
	Recommended(cluster.Cluster) relaycost.Estimate
}

// keepRunningRelaySetup removes all other setups if the relay is enabled.
//
// The agents know neither the daemons' buckets nor their latency target. So the relay is assumed to use the setup that would be
// recommended for its selected topics, or for all topics if none is selected.
func (e *environment) keepRunningRelaySetup() {
	if !e.agents.IsEnabled(cluster.RelayKey) {
		return
	}
	hasSelection := slices.ContainsFunc(e.cluster.Partitions, func(p cluster.Partition) bool {
		return p.Rate > 0 && e.cluster.Routing[p.Topic].IsSelected()
	})
	var estimates []relaycost.Estimate
	for _, setup := range e.relaySetups {
		if hasSelection {
			estimates = append(estimates, setup.Selected(e.cluster))
		} else {
			estimates = append(estimates, setup.Recommended(e.cluster))
		}
	}
	e.relaySetups = []relaySetup{e.relaySetups[e.bestRelay(estimates)]}
}

// runningRelay returns the estimate for the topics that are selected, or the zero value if the relay is disabled.
func (s *state) runningRelay() relaycost.Estimate {
	if !s.isRelayEnabled {
		return relaycost.Estimate{}
	}
	return s.env.relaySetups[0].Selected(s.cluster)
}

// relayUse describes how a placement's cross-AZ replication uses the relay.
type relayUse struct {
	// storedShare is the fraction of the record bytes that goes through a bucket.
	storedShare float64
	// costRatio is the cost of a byte that goes through a bucket, divided by the cost of a byte that crosses zones.
	costRatio float64
	// uptake is storedShare divided by the share that the estimate predicts. It is 1 if the relay works as predicted, less than
	// 1 if the relay often falls back, and 0 for a direct topic. It is assumed to stay the same when the load changes.
	uptake float64
}

// predictRelayUse returns the use that an estimate predicts for a placement. Its partitions can have different leaders, and so
// different savings. Each partition is weighted by its rate in bytes per second:
//
//	storedShare = rate of the partitions that are stored / rate of all partitions
//	costRatio   = 1 - sum of (rate × saved share) / rate of the partitions that are stored
func (s *state) predictRelayUse(p placement, estimate relaycost.Estimate) relayUse {
	var storedRate, savedRate float64
	for _, index := range p.partitions {
		partition := s.cluster.Partitions[index]
		savedShare := estimate.SavedShare[relaycost.TopicLeader{Topic: partition.Topic, Leader: partition.Leader}]
		if savedShare > 0 {
			storedRate += partition.Rate
			savedRate += partition.Rate * savedShare
		}
	}
	if storedRate == 0 {
		return relayUse{costRatio: 1}
	}
	return relayUse{storedShare: storedRate / s.logRate(p), costRatio: 1 - savedRate/storedRate, uptake: 1}
}

// measureRelayUse sets the use of each placement in the measured state. The stored share comes from the bytes that followers
// have confirmed. The agents do not know what the buckets cost, so the cost ratio comes from the estimate. If bytes are stored
// although the estimate predicts no saving, they are assumed to cost as much as direct replication.
func (s *state) measureRelayUse() {
	replicated := make([]ledger.Counters, len(s.placements))
	for _, f := range s.flows {
		if f.Direction == ledger.Replicate && f.IsCrossAZ() {
			replicated[f.placement] = replicated[f.placement].Plus(f.rates)
		}
	}
	estimate := s.runningRelay()
	for i, p := range s.placements {
		predicted := s.predictRelayUse(p, estimate)
		measured := relayUse{
			storedShare: replicated[i].Share(ledger.ConfirmedBytes, ledger.RecordBytes),
			costRatio:   predicted.costRatio,
		}
		if predicted.storedShare > 0 {
			measured.uptake = measured.storedShare / predicted.storedShare
		} else if measured.storedShare == 0 && s.isPlacementRelayed(p) {
			measured.uptake = 1 // The load is too low today, but an action may add other topics to the leader's uploads.
		}
		s.placements[i].relay = measured
	}
}

// updateRelayUse applies a new estimate to the placements that use the relay. It must be called whenever an action changes a
// leader's load, because a lower load saves less, and below the minimum rate it saves nothing.
func (s *state) updateRelayUse(estimate relaycost.Estimate) {
	for i := range s.placements {
		p := &s.placements[i]
		if p.relay.uptake > 0 {
			predicted := s.predictRelayUse(*p, estimate)
			p.relay.storedShare = min(1, p.relay.uptake*predicted.storedShare)
			p.relay.costRatio = predicted.costRatio
		}
	}
}

// isPlacementRelayed reports whether a placement has partitions, and all of them belong to relayed topics.
func (s *state) isPlacementRelayed(p placement) bool {
	isDirect := func(index int) bool { return !s.isRelayed(s.cluster.Partitions[index].Topic) }
	return len(p.partitions) > 0 && !slices.ContainsFunc(p.partitions, isDirect)
}
