package doctor

import (
	"slices"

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
	if s := r.GetSizing(); s != nil {
		ck.pass("sizing", "if all brokers have this load, a zonal bucket, or a broker's prefix in a regional one, gets "+
			"%.0f of %.0f reads and %.0f of %.0f writes per second, and a daemon needs about %.1f cores",
			s.GetReads(), s.GetReadLimit(), s.GetWrites(), s.GetWriteLimit(), s.GetCores())
		for _, warning := range s.GetWarnings() {
			ck.warn("sizing", "see docs/guides/sizing.md", "%s", warning)
		}
	}
	effect := "records cross AZs until a bucket recovers"
	if slices.ContainsFunc(r.GetZones(), func(z *walbridgev1.RelayZone) bool { return z.GetError() == "" }) {
		effect = "the relay uses another bucket until it recovers"
	}
	for _, z := range r.GetZones() {
		if z.GetError() != "" {
			ck.warn("relay", "see the zone's findings below; "+effect, "zone %s is unhealthy: %s", z.GetName(), z.GetError())
		}
	}
}
