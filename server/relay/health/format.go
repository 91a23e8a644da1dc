package health

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// minWorkingRatio is the avoided share below which the relay is described as only partly working.
const minWorkingRatio = 0.5

// Describe returns the verdict in one line, for status and doctor.
func Describe(h *walbridgev1.RelayHealth) string {
	switch h.GetVerdict() {
	case walbridgev1.RelayVerdict_RELAY_VERDICT_FAILING:
		return "FAILING: the relay does not avoid the cross-AZ traffic that it should"
	case walbridgev1.RelayVerdict_RELAY_VERDICT_WORKING:
		if ratio := h.GetTraffic().GetAvoidedRatio(); ratio < minWorkingRatio {
			return fmt.Sprintf("partly working: %.0f%% avoided; main cause: %s", math.Floor(100*ratio), mainCause(h))
		}
		return "working: followers read records from the buckets"
	case walbridgev1.RelayVerdict_RELAY_VERDICT_DIRECT:
		return "direct: no records go through the buckets; main cause: " + mainCause(h)
	case walbridgev1.RelayVerdict_RELAY_VERDICT_IDLE:
		return "idle: no follower in another rack is fetching records"
	case walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED:
		return "disabled: remote.log.wal.storage.system.enable is false"
	}
	return "unknown: no broker's agent is connected to a daemon"
}

// mainCause describes the reason that explains the most cross-AZ bytes, and names the followers that it affects.
func mainCause(h *walbridgev1.RelayHealth) string {
	var top *walbridgev1.RelayCause
	bytes, followers := map[string]float64{}, map[string][]int32{}
	for _, f := range h.GetFlows() {
		reason := f.GetCause().GetReason()
		bytes[reason] += f.GetCause().GetBytesPerSecond()
		followers[reason] = append(followers[reason], f.GetFollower())
		if bytes[reason] > bytes[top.GetReason()] {
			top = f.GetCause()
		}
	}
	if top == nil || top.GetReason() == string(Policy) {
		return cmp.Or(top.GetDetail(), "unknown")
	}
	return top.GetDetail() + " (" + describeBrokers("follower", followers[top.GetReason()]) + ")"
}

// DescribeProblem returns the affected brokers and the cause, such as "leader 1, followers 2, 3: …".
func DescribeProblem(p *walbridgev1.RelayProblem) string {
	roles := describeBrokers("leader", p.GetLeaders()) + ", " + describeBrokers("follower", p.GetFollowers())
	return strings.Trim(roles, ", ") + ": " + p.GetCause().GetDetail()
}

// describeBrokers returns a text such as "followers 2, 3", or "" if there are no ids.
func describeBrokers(role string, ids []int32) string {
	switch ids = slices.Compact(slices.Sorted(slices.Values(ids))); len(ids) {
	case 0:
		return ""
	case 1:
		return fmt.Sprint(role, " ", ids[0])
	}
	return role + "s " + strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ")
}
