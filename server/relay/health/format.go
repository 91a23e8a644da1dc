package health

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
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
		ratio := h.GetTraffic().GetAvoidedRatio()
		if ratio < minWorkingRatio {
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
	rateByReason := map[string]float64{}
	followersByReason := map[string][]int32{}
	for _, flow := range h.GetFlows() {
		reason := flow.GetCause().GetReason()
		rateByReason[reason] += flow.GetCause().GetBytesPerSecond()
		followersByReason[reason] = append(followersByReason[reason], flow.GetFollower())
		if rateByReason[reason] > rateByReason[top.GetReason()] {
			top = flow.GetCause()
		}
	}
	if top == nil || top.GetReason() == string(Policy) {
		// The leader's policy applies to all followers alike.
		return cmp.Or(top.GetDetail(), "unknown")
	}
	followers := describeBrokers("follower", followersByReason[top.GetReason()])
	return fmt.Sprintf("%s (%s)", top.GetDetail(), followers)
}

// DescribeProblem returns the affected brokers and the cause, such as "leader 1, followers 2, 3: …".
func DescribeProblem(p *walbridgev1.RelayProblem) string {
	var roles []string
	if len(p.GetLeaders()) > 0 {
		roles = append(roles, describeBrokers("leader", p.GetLeaders()))
	}
	if len(p.GetFollowers()) > 0 {
		roles = append(roles, describeBrokers("follower", p.GetFollowers()))
	}
	return strings.Join(roles, ", ") + ": " + p.GetCause().GetDetail()
}

// describeBrokers returns a text such as "follower 2" or "followers 2, 3". There must be at least one id.
func describeBrokers(role string, ids []int32) string {
	var numbers []string
	for _, id := range sortedSet(ids) {
		numbers = append(numbers, strconv.Itoa(int(id)))
	}
	if len(numbers) > 1 {
		role += "s"
	}
	return role + " " + strings.Join(numbers, ", ")
}
