package doctor

import (
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// checkRelay reports the relay's verdict and problems, as status does, and its forecast load.
func (ck *checker) checkRelay(relay *walbridgev1.RelayStatus) {
	problems := relay.GetHealth().GetProblems()
	for _, problem := range problems {
		ck.fail("relay", problem.GetCause().GetRemedy(), "%s", health.DescribeProblem(problem))
	}
	if len(problems) == 0 && relay.GetHasSession() { // A missing agent is a fault.
		ck.pass("relay", "%s", health.Describe(relay.GetHealth()))
	}
	if relay.GetSizing() != nil {
		ck.checkSizing(relay.GetSizing())
	}
}

// checkSizing reports the daemon's forecast for a cluster in which all brokers have this broker's relayed traffic.
func (ck *checker) checkSizing(s *walbridgev1.RelaySizing) {
	ck.pass("sizing", "if all brokers have this load, a zonal bucket, or a broker's prefix in a regional one, gets "+
		"%.0f of %.0f reads and %.0f of %.0f writes per second, and a daemon needs about %.1f cores",
		s.GetReads(), s.GetReadLimit(), s.GetWrites(), s.GetWriteLimit(), s.GetCores())
	for _, warning := range s.GetWarnings() {
		ck.warn("sizing", "see Sizing in docs/guides/relay.md", "%s", warning)
	}
}
