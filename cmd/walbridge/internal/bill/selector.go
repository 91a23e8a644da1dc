package bill

import (
	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
)

// useSelector proposes to enable the replica selector.
func useSelector(s *state, _ float64) (Action, *state) {
	if s.in.Agents.IsEnabled(model.SelectorKey) {
		return Action{}, s
	}
	next := s.clone()
	redirected := clientSet{}
	for i := range next.flows {
		f := &next.flows[i]
		if !f.isRedirectable || f.IsUnknown() {
			continue
		}
		f.usesFollowers = true
		if f.IsCrossAZ() && next.placements[f.placement].hasReplicaIn(f.PeerZone) {
			f.BrokerZone = f.PeerZone
			if f.Topic != "" {
				redirected[f.Client] = true
			}
		}
	}
	return Action{
		Kind:  "selector",
		Title: "Let consumers fetch from a replica in their own zone",
		Caveat: "It adds latency: a follower serves a record only after its next fetch from the leader has returned. On a quiet " +
			"leader, that takes replica.fetch.wait.max.ms, by default 500 ms.",
		Affected: parties(nil, redirected),
		Steps:    []Step{s.in.Tools.Set(model.SelectorKey, "true")},
		Undo:     []Step{s.in.Tools.Set(model.SelectorKey, "false")},
	}, next
}
