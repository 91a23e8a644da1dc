package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/cmd/walbridge/internal/model"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	// maxRows limits the table of direct topics in text output.
	maxRows = 10
	// minTopicRate is the lowest rate of a direct topic in text output, in bytes per second. It costs about $1 per month.
	minTopicRate = 20e3
)

func rate(bytesPerSecond float64) string { return fmt.Sprintf("%.2f MB/s", bytesPerSecond/1e6) }

// percent rounds down, so that it never claims 100%.
func percent(ratio float64) string { return fmt.Sprintf("%.0f%%", math.Floor(100*ratio)) }

func dollars(amount float64) string {
	if amount <= -0.005 {
		return fmt.Sprintf("-$%.2f", -amount)
	}
	return fmt.Sprintf("$%.2f", math.Abs(amount))
}

// addHealth adds the relay's figures and problems, and the table of peers.
func (v *statusView) addHealth(r *walbridgev1.RelayStatus, wholeCluster bool) {
	h := r.GetHealth()
	scope := "from this broker"
	if wholeCluster {
		scope = "in the cluster"
	}
	if t := h.GetTraffic(); t.GetReplicatedBytesPerSecond() > 0 {
		v.add("avoided", "%s of %s of cross-AZ replication %s, over the last 10 s",
			percent(t.GetAvoidedRatio()), rate(t.GetReplicatedBytesPerSecond()), scope)
	}
	if r.GetAgentConnected() && h.GetVerdict() != walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED {
		v.addSavings(h, r.GetSavings(), wholeCluster)
	}
	v.addBucketRoutes(h, wholeCluster)
	v.addSelector(r.GetClients(), h.GetCrossAzPrice())
	for _, p := range h.GetProblems() {
		v.add("problem", "%s", health.DescribeProblem(p))
		v.addRemedy(v.fields, 1, p.GetCause())
	}
	for _, id := range slices.Sorted(maps.Keys(h.GetMissing())) {
		v.add("partial", "the partitions that broker %d leads are not included: %s", id, h.GetMissing()[id])
	}

	flows := v.addTable("LEADER\tFOLLOWER\tREPLICATED\tCROSS-AZ\tAVOIDED\tSTATE\tREASON", 2*maxListed)
	for _, failing := range []bool{true, false} {
		for _, f := range h.GetFlows() {
			if t := f.GetTraffic(); f.GetFailing() == failing && (failing || t.GetReplicatedBytesPerSecond() > 0) {
				flows.add(f.GetLeader(), f.GetFollower(), rate(t.GetReplicatedBytesPerSecond()),
					rate(t.GetCrossAzBytesPerSecond()), percent(t.GetAvoidedRatio()),
					map[bool]string{true: "FAILING", false: "ok"}[failing], flowReason(f))
				v.addRemedy(flows, 6, f.GetCause())
			}
		}
	}
}

// flowReason returns the flow's main cause, with its share of the traffic unless it explains all of it.
func flowReason(f *walbridgev1.RelayFlow) string {
	c := f.GetCause()
	switch share := c.GetBytesPerSecond() / f.GetTraffic().GetReplicatedBytesPerSecond(); {
	case c == nil:
		return "-"
	case f.GetFailing() || share >= 0.99:
		return c.GetDetail()
	case share < 0.01:
		return "for under 1%: " + c.GetDetail()
	default:
		return "for " + percent(share) + ": " + c.GetDetail()
	}
}

// addSelector adds what the replica selector avoids, if it is in use. The price is in dollars per GiB, or 0 if unknown.
func (v *statusView) addSelector(c *walbridgev1.ClientTraffic, price float64) {
	avoided, unknown := c.GetPerSecond().GetConsumedAvoided(), c.GetPerSecond().GetUnknownZone()
	if !c.GetSelectorEnabled() && avoided == 0 {
		return
	}
	text := "enabled; no cross-AZ consumption to avoid in the last 10 s"
	if total := avoided + c.GetPerSecond().GetConsumedCrossAz(); total > 0 {
		text = fmt.Sprintf("avoids %s of %s of cross-AZ consumption", percent(avoided/total), rate(total))
	}
	if avoided*price > 0 {
		text += ", " + dollars(avoided*time.Hour.Seconds()/(1<<30)*price) + " per hour"
	}
	v.add("selector", "%s", text)
	if c.GetSelectorEnabled() && unknown > 0 {
		v.add("", "clients in unknown zones transfer %s -> add their subnets to walbridge.subnets", rate(unknown))
	}
}

// addActions adds the direct topics, and the commands that select them.
func (v *statusView) addActions(h *walbridgev1.RelayHealth, kafka kafkaFlags) {
	topics := v.addTable("DIRECT TOPIC\tCROSS-AZ\tPER MONTH\tREASON", 0)
	commands := v.addTable("TO SELECT\tRUN", 0)
	for i, t := range h.GetDirectTopics() {
		if t.GetBytesPerSecond() < minTopicRate {
			break
		}
		if i == maxRows {
			topics.footer = "and more; see --output json"
			break
		}
		price := "unknown"
		if t.DollarsPerMonth != nil {
			price = dollars(t.GetDollarsPerMonth())
		}
		topics.add(t.GetTopic(), rate(t.GetBytesPerSecond()), price, t.GetCause().GetDetail())
		v.addRemedy(topics, 3, t.GetCause())
		if t.GetRelayTopics() != "" {
			commands.add(t.GetTopic(), kafka.toolOptions().Set(model.TopicsKey, t.GetRelayTopics()))
		}
	}
	if len(commands.rows) > 1 {
		commands.footer = "each command sets the whole list; run status again before the next one"
	}
}

// addRemedy adds a row with the remedy in the given column, unless the same cause has been explained above.
func (v *statusView) addRemedy(t *table, column int, c *walbridgev1.RelayCause) {
	key := c.GetReason()
	if key == string(health.Policy) { // Each rule has its own remedy.
		key = c.GetDetail() + c.GetRemedy()
	}
	if c.GetRemedy() != "" && !slices.Contains(v.explained, key) {
		v.explained = append(v.explained, key)
		t.add(append(slices.Repeat([]any{""}, column), "-> "+c.GetRemedy())...)
	}
}

func (v *statusView) addSavings(h *walbridgev1.RelayHealth, s *walbridgev1.RelaySavings, wholeCluster bool) {
	switch {
	case s.GetCrossAzFree():
		v.add("net savings", "none: cross-AZ traffic is free here; set remote.log.wal.storage.system.enable=false")
	case len(s.GetUnknownPrices()) > 0:
		v.add("net savings", "unknown: set relay.prices to a file with %s", strings.Join(s.GetUnknownPrices(), ", "))
	case h.GetDollarsPerHour() != 0:
		v.add("net savings", "%s per hour %s, over the last minute", dollars(h.GetDollarsPerHour()),
			map[bool]string{true: "in the cluster", false: "on this broker"}[wholeCluster])
	}
	if len(s.GetAssumedPrices()) > 0 {
		v.add("prices", "assumed to be those of AWS us-east-1; to use your region's, set relay.prices to a file with %s",
			strings.Join(s.GetAssumedPrices(), ", "))
	}
}

// addRelay adds this daemon's routes and its counters since startup.
func (v *statusView) addRelay(r *walbridgev1.RelayStatus) {
	const precision = 10 * time.Microsecond
	if avoided := r.GetSavings().GetAvoidedBytes(); avoided > 0 {
		v.add("relay", "%s avoided as a leader since startup; a write takes %v on average", size(avoided),
			r.GetMeanWrite().AsDuration().Round(precision))
	}
	if list := r.GetRoutingConfig().GetTopics(); list != "" {
		v.add("routing", "%s=%s", model.TopicsKey, list)
	}
	writes := v.addTable("WRITTEN TO ZONE\tWRITES\tSIZE\tAVG SIZE", 0)
	reads := v.addTable("READ FROM ZONE\tREADS\tSIZE", 0)
	for _, z := range r.GetZones() {
		if z.GetFrames() > 0 {
			writes.add(z.GetName(), z.GetFrames(), size(z.GetBytes()), size(z.GetBytes()/z.GetFrames()))
		}
		if z.GetReads() > 0 {
			reads.add(z.GetName(), z.GetReads(), size(z.GetReadBytes()))
		}
	}
	followers := v.addTable("TO FOLLOWER\tVIA BUCKET\tINLINE", maxListed)
	leaders := v.addTable("FROM LEADER\tVIA BUCKET\tAVG READ\tFAILED READS", maxListed)
	for _, p := range r.GetPeers() {
		var inline []string
		for _, reason := range slices.Sorted(maps.Keys(p.GetInlineBytes())) {
			inline = append(inline, reason+" "+size(p.GetInlineBytes()[reason]))
		}
		if p.GetStoredBytes() > 0 || len(inline) > 0 {
			followers.add(p.GetBrokerId(), size(p.GetStoredBytes()), cmp.Or(strings.Join(inline, "; "), "-"))
		}
		if p.GetReads() > 0 {
			leaders.add(p.GetBrokerId(), size(p.GetReadBytes()), p.GetMeanRead().AsDuration().Round(precision), p.GetReadsFailed())
		} else if p.GetReadsFailed() > 0 {
			leaders.add(p.GetBrokerId(), "-", "-", p.GetReadsFailed())
		}
	}
	routes := v.addTable("RELAYED TOPIC\tPRODUCED\tREASON", maxListed)
	for _, t := range r.GetRoutes() {
		if t.GetRelayed() {
			routes.add(t.GetTopic(), rate(t.GetBytesPerSecond()), t.GetReason())
		}
	}
}
