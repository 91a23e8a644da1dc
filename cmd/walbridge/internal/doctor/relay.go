package doctor

import (
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// checkRelay reports the verdict and the problems that status shows.
func (ck *checker) checkRelay(r *walbridgev1.RelayStatus) {
	for _, p := range r.GetHealth().GetProblems() {
		ck.fail("relay", p.GetCause().GetRemedy(), "%s", health.DescribeProblem(p))
	}
	if len(r.GetHealth().GetProblems()) == 0 && r.GetAgentConnected() { // checkBroker reports a missing agent.
		ck.pass("relay", "%s", health.Describe(r.GetHealth()))
	}
	for _, z := range r.GetZones() {
		if z.GetError() != "" {
			ck.warn("relay", "see the zone's findings below; the relay uses another bucket until it recovers",
				"zone %s is unhealthy: %s", z.GetName(), z.GetError())
		}
	}
}
