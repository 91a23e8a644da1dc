package health

import (
	"fmt"
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Describe returns the verdict in one line, for status and doctor.
func Describe(h *walbridgev1.RelayHealth) string {
	switch h.GetVerdict() {
	case walbridgev1.RelayVerdict_RELAY_VERDICT_FAILING:
		return "FAILING: the relay does not avoid the cross-AZ traffic that it should"
	case walbridgev1.RelayVerdict_RELAY_VERDICT_WORKING:
		return "working: followers read records from the buckets"
	case walbridgev1.RelayVerdict_RELAY_VERDICT_DIRECT:
		return "direct: there is no fault, but no records qualify for the buckets"
	case walbridgev1.RelayVerdict_RELAY_VERDICT_IDLE:
		return "idle: no records are replicated between racks"
	case walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED:
		return "disabled: walbridge.relay.enable is false"
	}
	return "unknown: no broker's agent is connected to a daemon"
}

// DescribeProblem returns the affected brokers and the cause, such as "leader 1, followers 2, 3: …".
func DescribeProblem(p *walbridgev1.RelayProblem) string {
	var roles []string
	for i, ids := range [][]int32{p.GetLeaders(), p.GetFollowers()} {
		role := []string{"leader", "follower"}[i]
		if len(ids) > 1 {
			role += "s"
		}
		if len(ids) > 0 {
			roles = append(roles, role+" "+strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", "))
		}
	}
	return strings.Join(roles, ", ") + ": " + p.GetCause().GetDetail()
}
