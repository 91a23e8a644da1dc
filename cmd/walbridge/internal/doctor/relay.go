package doctor

import (
	"fmt"
	"slices"
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// checkRelay reports the fetch route from each leader, grouped by fallback reason.
func (ck *checker) checkRelay(r *walbridgev1.RelayStatus) {
	if r == nil {
		ck.pass("relay", "disabled: relay.listen is empty")
		return
	}
	ck.checkAuthentication(r.GetAuthentication())
	if problem := r.GetRoutingConfig().GetError(); problem != "" {
		ck.warn("relay", "correct the broker property", "all topics are direct: %s", problem)
	}
	type reason struct {
		text       string
		isFallback bool
	}
	var reasons []reason
	leaders := map[reason][]string{}
	for _, p := range r.GetPeers() {
		key := reason{p.GetFallbackReason(), p.GetFallbackActive()}
		if !slices.Contains(reasons, key) {
			reasons = append(reasons, key)
		}
		leaders[key] = append(leaders[key], fmt.Sprint(p.GetBrokerId()))
	}
	for _, key := range reasons {
		from := strings.Join(leaders[key], ", ")
		switch {
		case key.text == "":
			ck.pass("relay", "fetches from leaders %s can be relayed", from)
		case key.isFallback:
			ck.warn("relay", "check that the leader's daemon is running, has the same zones, and is reachable at "+
				"relay.listen", "fetches from leaders %s are direct: %s", from, key.text)
		default:
			ck.pass("relay", "fetches from leaders %s are direct: %s", from, key.text)
		}
	}
	for _, z := range r.GetZones() {
		if z.GetError() != "" {
			ck.warn("relay", "see the zone's findings below; the relay uses another bucket until it recovers",
				"zone %s is unhealthy: %s", z.GetName(), z.GetError())
		}
	}
}
