package main

import (
	"fmt"
	"slices"
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// relay reports how followers fetch from each leader. Leaders with the same reason share a finding.
func (e *examination) relay(r *walbridgev1.RelayStatus) {
	if r == nil {
		e.fine("relay", "off, so followers fetch directly: relay.listen is not set")
		return
	}
	if problem := r.GetRoutingConfig().GetError(); problem != "" {
		e.warn("relay", "correct the broker property", "all topics are direct: %s", problem)
	}
	type reason struct {
		text   string
		broken bool
	}
	var reasons []reason
	leaders := map[reason][]string{}
	for _, p := range r.GetPeers() {
		why := reason{p.GetFallbackReason(), p.GetFallbackActive()}
		if !slices.Contains(reasons, why) {
			reasons = append(reasons, why)
		}
		leaders[why] = append(leaders[why], fmt.Sprint(p.GetBrokerId()))
	}
	for _, why := range reasons {
		from := strings.Join(leaders[why], ", ")
		switch {
		case why.text == "":
			e.fine("relay", "fetches from the leaders %s may go through the store", from)
		case why.broken:
			e.warn("relay", "check that the leader's daemon runs, with the same zones, and that the port of relay.listen is open "+
				"between the hosts", "fetches from the leaders %s are direct: %s", from, why.text)
		default:
			e.fine("relay", "fetches from the leaders %s are direct: %s", from, why.text)
		}
	}
	for _, z := range r.GetZones() {
		if z.GetError() != "" {
			e.warn("relay", "fix the zone below; the relay uses another one meanwhile",
				"zone %s is not used for followers' batches: %s", z.GetName(), z.GetError())
		}
	}
}
