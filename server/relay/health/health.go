// Package health derives the relay's verdict, such as working or failing, from observed replication traffic. It
// has no clock and does no I/O.
//
// A [Flow] is the replication from one leader to one follower. Once per second, the daemon ends a [Sample] of each flow,
// which attributes the record bytes that crossed AZs to a [Reason]. Some reasons are faults: the relay should have
// avoided that traffic. A flow is failing if several of its recent samples have a significant share of faults.
//
// [Assess] returns the verdict of one daemon, and [Merge] combines the daemons' verdicts into the cluster's verdict.
package health

import (
	"cmp"
	"slices"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// minAvoidedRatio is the share of avoided cross-AZ bytes from which the relay counts as working. It exceeds the
// measurement error of a relay that sends everything inline.
const minAvoidedRatio = 0.01

// Observation is the input of one daemon's verdict.
type Observation struct {
	Broker int32
	// AgentConnected is set while the broker's agent has a session with the daemon.
	AgentConnected bool
	// Enabled is set if the broker has the relay enabled.
	Enabled bool
	// RoutingError is set if a routing property is invalid.
	RoutingError string
	// BucketRoute is nil if the route to the buckets is not checked.
	BucketRoute *walbridgev1.BucketRoute
	// Flows has the flows that the broker leads.
	Flows []Flow
}

// Assess returns the verdict, its problems and the flows. It omits the direct topics and the savings. Without an agent, the
// verdict is unspecified.
func Assess(o Observation) *walbridgev1.RelayHealth {
	h := &walbridgev1.RelayHealth{Traffic: &walbridgev1.RelayTraffic{}}
	addBucketRoute(h, o.Broker, o.BucketRoute, o.Enabled)
	if !o.AgentConnected {
		return h
	}
	for _, flow := range o.Flows {
		h.Flows = append(h.Flows, flow.assess())
	}
	addRoutingError(h, o.Broker, o.RoutingError)
	sumFlows(h)
	h.Verdict = verdict(h, o.Enabled)
	return h
}

// sumFlows sorts the flows, sums their traffic, and adds a problem for each failing flow.
func sumFlows(h *walbridgev1.RelayHealth) {
	slices.SortFunc(h.Flows, func(a, b *walbridgev1.RelayFlow) int {
		return cmp.Or(cmp.Compare(a.Leader, b.Leader), cmp.Compare(a.Follower, b.Follower))
	})
	for _, flow := range h.Flows {
		addTraffic(h.Traffic, flow.Traffic)
		if flow.Failing {
			addProblem(h, flow.Cause, []int32{flow.Leader}, []int32{flow.Follower})
		}
	}
}

// addTraffic adds more to sum, and updates the avoided ratio of sum.
func addTraffic(sum, more *walbridgev1.RelayTraffic) {
	sum.ReplicatedBytes += more.GetReplicatedBytes()
	sum.CrossAzBytes += more.GetCrossAzBytes()
	sum.ReplicatedBytesPerSecond += more.GetReplicatedBytesPerSecond()
	sum.CrossAzBytesPerSecond += more.GetCrossAzBytesPerSecond()
	if sum.ReplicatedBytesPerSecond > 0 {
		// Pointers cross AZs in addition to records, so this share can exceed 1.
		crossAZShare := sum.CrossAzBytesPerSecond / sum.ReplicatedBytesPerSecond
		sum.AvoidedRatio = max(0, 1-crossAZShare)
	}
}

// verdict classifies h, whose problems and traffic must be complete.
func verdict(h *walbridgev1.RelayHealth, isEnabled bool) walbridgev1.RelayVerdict {
	switch {
	case len(h.Problems) > 0:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_FAILING
	case h.Traffic.AvoidedRatio >= minAvoidedRatio:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_WORKING
	case !isEnabled:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED
	case h.Traffic.ReplicatedBytesPerSecond == 0:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_IDLE
	default:
		return walbridgev1.RelayVerdict_RELAY_VERDICT_DIRECT
	}
}

// addProblem records that a cause affects some brokers. Brokers with the same cause share one problem.
func addProblem(h *walbridgev1.RelayHealth, cause *walbridgev1.RelayCause, leaders, followers []int32) {
	problem := findProblem(h, cause)
	if problem == nil {
		problem = &walbridgev1.RelayProblem{Cause: cause}
		h.Problems = append(h.Problems, problem)
	}
	problem.Leaders = sortedSet(append(problem.Leaders, leaders...))
	problem.Followers = sortedSet(append(problem.Followers, followers...))
}

// findProblem returns the problem with the same reason and detail as cause, or nil. The details of cooldowns vary between
// followers, so cooldowns with the same reason are one problem, which keeps the first detail.
func findProblem(h *walbridgev1.RelayHealth, cause *walbridgev1.RelayCause) *walbridgev1.RelayProblem {
	ignoresDetail := Reason(cause.GetReason()).IsCooldown()
	for _, problem := range h.Problems {
		hasSameReason := problem.GetCause().GetReason() == cause.GetReason()
		hasSameDetail := problem.GetCause().GetDetail() == cause.GetDetail()
		if hasSameReason && (hasSameDetail || ignoresDetail) {
			return problem
		}
	}
	return nil
}

// addRoutingError adds a problem for a broker's invalid routing property, unless message is empty.
func addRoutingError(h *walbridgev1.RelayHealth, broker int32, message string) {
	if message == "" {
		return
	}
	cause := Cause{Reason: Misconfigured, Detail: "all topics are direct: " + message}
	addProblem(h, cause.toProto(0), []int32{broker}, nil)
}

// sortedSet returns a sorted copy of the broker ids, without duplicates.
func sortedSet(ids []int32) []int32 {
	sorted := slices.Sorted(slices.Values(ids))
	return slices.Compact(sorted)
}
