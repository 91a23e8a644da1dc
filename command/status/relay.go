package status

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/shell"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/server/cost"
	"github.com/walbridge/walbridge/server/relay/health"
)

const (
	// maxFlows is the number of flows between three brokers.
	maxFlows = 6
	// minListedRate is the lowest rate for which the text output suggests a change, in bytes per second. It costs about $1 per month.
	minListedRate = 20e3
)

func formatRate(bytesPerSecond float64) string { return fmt.Sprintf("%.2f MB/s", bytesPerSecond/1e6) }

// formatPercent rounds down, so that it prints 100% only for a ratio of 1.
func formatPercent(ratio float64) string { return fmt.Sprintf("%.0f%%", math.Floor(100*ratio)) }

// addHealth adds the relay's figures and problems. wholeCluster is true with --cluster.
func (v *statusView) addHealth(r *walbridgev1.RelayStatus, wholeCluster bool) {
	h := r.GetHealth()
	scope := "from this broker"
	if wholeCluster {
		scope = "in the cluster"
	}
	traffic := h.GetTraffic()
	if traffic.GetReplicatedBytesPerSecond() > 0 {
		v.add("avoided", "%s of %s of cross-AZ replication %s, over the last 10 s",
			formatPercent(traffic.GetAvoidedRatio()), formatRate(traffic.GetReplicatedBytesPerSecond()), scope)
	}
	if r.GetHasSession() && h.GetVerdict() != walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED {
		v.addSavings(h, r.GetSavings(), wholeCluster)
	}
	v.addBucketRoutes(h, wholeCluster)
	v.addSelector(r.GetClients(), h.GetCrossAzPrice())
	for _, p := range h.GetProblems() {
		v.add("problem", "%s", health.DescribeProblem(p))
		v.addRemedy(v.fields, p.GetCause())
	}
	missing := maps.Clone(h.GetMissing())
	maps.DeleteFunc(missing, func(broker int32, _ string) bool { return hasProblem(h, broker, health.NoDaemon) })
	v.addMissing(missing)
}

// hasProblem reports whether a problem with a reason names a broker as a leader. A broker's own problems do so.
func hasProblem(h *walbridgev1.RelayHealth, broker int32, reason health.Reason) bool {
	return slices.ContainsFunc(h.GetProblems(), func(p *walbridgev1.RelayProblem) bool {
		return health.Reason(p.GetCause().GetReason()) == reason && slices.Contains(p.GetLeaders(), broker)
	})
}

// addMissing adds the brokers without a status. Brokers with the same reason share a line.
func (v *statusView) addMissing(reasons map[int32]string) {
	brokers := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(reasons)) {
		brokers[reasons[id]] = append(brokers[reasons[id]], fmt.Sprint(id))
	}
	for _, reason := range slices.Sorted(maps.Keys(brokers)) {
		v.add("partial", "broker %s is not included: %s", human.List(brokers[reason]), reason)
	}
}

// addFlows adds a row for each pair of leader and follower, with the most cross-AZ traffic first. It omits the idle flows,
// and the failing ones, which the problems describe.
func (v *statusView) addFlows(flows []*walbridgev1.RelayFlow) {
	flows = slices.Clone(flows)
	slices.SortStableFunc(flows, func(a, b *walbridgev1.RelayFlow) int {
		return cmp.Compare(b.GetTraffic().GetCrossAzBytesPerSecond(), a.GetTraffic().GetCrossAzBytesPerSecond())
	})
	t := v.addTable("LEADER\tFOLLOWER\tREPLICATED\tCROSS-AZ\tAVOIDED\tREASON", maxFlows)
	for _, f := range flows {
		traffic := f.GetTraffic()
		if f.GetFailing() || traffic.GetReplicatedBytesPerSecond() == 0 {
			continue
		}
		t.Add(f.GetLeader(), f.GetFollower(), formatRate(traffic.GetReplicatedBytesPerSecond()),
			formatRate(traffic.GetCrossAzBytesPerSecond()), formatPercent(traffic.GetAvoidedRatio()), flowReason(f))
		v.addRemedy(t, f.GetCause())
	}
}

// flowReason returns the main cause of a flow's cross-AZ traffic. If the cause applies to only a part of the flow, the
// text starts with the size of that part.
func flowReason(f *walbridgev1.RelayFlow) string {
	cause := f.GetCause()
	if cause == nil {
		return "-"
	}
	share := cause.GetBytesPerSecond() / f.GetTraffic().GetReplicatedBytesPerSecond()
	switch {
	case share >= 0.99:
		return cause.GetDetail()
	case share < 0.01:
		return "for under 1%: " + cause.GetDetail()
	default:
		return "for " + formatPercent(share) + ": " + cause.GetDetail()
	}
}

// addSelector adds the traffic that the replica selector avoids, if it is in use.
// The price is in dollars per GiB, or 0 if unknown.
func (v *statusView) addSelector(c *walbridgev1.ClientTraffic, price float64) {
	// These rates are in bytes per second. Without Walbridge's selector, all of total would cross AZs.
	byKafka := c.GetPerSecond().GetConsumedAvoidedByKafka()
	avoided := max(0, c.GetPerSecond().GetConsumedAvoided()-byKafka)
	total := avoided + c.GetPerSecond().GetConsumedCrossAz()
	unknown := c.GetPerSecond().GetUnknownZone()
	if !c.GetSelectorEnabled() {
		if byKafka > 0 {
			v.add("selector", "disabled; Kafka's own replica selector avoids %s of cross-AZ consumption", formatRate(byKafka))
		}
		return
	}
	text := "enabled; no cross-AZ consumption to avoid in the last 10 s"
	if total > 0 {
		text = fmt.Sprintf("avoids %s of %s of cross-AZ consumption", formatPercent(avoided/total), formatRate(total))
	}
	if avoided > 0 && price > 0 {
		gibPerMonth := avoided * cost.Month.Seconds() / (1 << 30)
		text += ", " + human.Dollars(gibPerMonth*price) + " per month"
	}
	v.add("selector", "%s", text)
	if byKafka > 0 {
		v.add("", "not included: %s that Kafka's own replica selector avoids", formatRate(byKafka))
	}
	if unknown >= minListedRate {
		v.add("", "clients in unknown zones transfer %s", formatRate(unknown))
		v.add("", "%s", shell.Comment("add their subnets to walbridge.subnets"))
	}
}

// addDirectTopics adds the busiest topics that are not relayed, and the commands that relay them. The command that selects
// a topic sets the whole list, so a second one would undo it. The health lists the topics in descending order of rate.
func (v *statusView) addDirectTopics(h *walbridgev1.RelayHealth, o TextOptions) {
	topics := v.addTable("DIRECT TOPIC\tCROSS-AZ\tPER MONTH\tREASON", maxListed)
	command := v.addTable("", 0)
	election := v.addTable("", 0)
	for _, t := range h.GetDirectTopics() {
		if t.GetBytesPerSecond() < minListedRate {
			break
		}
		price := "unknown"
		if t.DollarsPerMonth != nil {
			price = human.Dollars(t.GetDollarsPerMonth())
		}
		topics.Add(t.GetTopic(), formatRate(t.GetBytesPerSecond()), price, t.GetCause().GetDetail())
		v.addRemedy(topics, t.GetCause())
		if t.GetRelayTopics() != "" && command.Len() == 0 {
			command.Add(shell.Comment("To relay " + t.GetTopic() + ":"))
			command.Add(o.SetCommand(cluster.TopicsKey, t.GetRelayTopics()))
		}
		if t.GetHasImbalancedLeaders() && election.Len() == 0 {
			election.Add(shell.Comment("To balance the leaders:"))
			election.Add(o.ElectionCommand)
		}
	}
}

// addRemedy adds the remedy for a cause of cross-AZ replication.
func (v *statusView) addRemedy(t *console.Table, cause *walbridgev1.RelayCause) {
	key := cause.GetReason()
	if key == string(health.Policy) { // This reason covers all routing rules, and each rule has its own remedy.
		key = cause.GetDetail() + cause.GetRemedy()
	}
	v.addRemedyOnce(t, key, cause.GetRemedy())
}

// addSavings adds the relay's savings after the cost of its buckets, or the reason why they are unknown.
func (v *statusView) addSavings(h *walbridgev1.RelayHealth, s *walbridgev1.RelaySavings, wholeCluster bool) {
	switch {
	case s.GetCrossAzFree():
		v.add("net savings", "none: cross-AZ traffic is free here; set remote.log.wal.storage.system.enable=false")
	case len(s.GetUnknownPrices()) > 0:
		v.add("net savings", "unknown: set relay.prices to a file with %s", strings.Join(s.GetUnknownPrices(), ", "))
	case h.GetDollarsPerHour() != 0:
		scope := "on this broker"
		if wholeCluster {
			scope = "in the cluster"
		}
		basis := "at the rate of the last minute"
		if isWithin(h.SecondsSinceChange, savingsSettlingTime) {
			basis += ", which the latest change still affects"
		}
		v.add("net savings", "%s per month %s, %s", human.Dollars(h.GetDollarsPerHour()*cost.Month.Hours()), scope, basis)
	}
	if len(s.GetAssumedPrices()) > 0 {
		v.add("prices", "assumed to be those of AWS us-east-1; to use your region's, set relay.prices to a file with %s",
			strings.Join(s.GetAssumedPrices(), ", "))
	}
}

// latencyPrecision is the unit to which mean latencies are rounded.
const latencyPrecision = 10 * time.Microsecond

// addRelay adds this daemon's routes and its counters since startup.
func (v *statusView) addRelay(r *walbridgev1.RelayStatus) {
	avoidedBytes := r.GetSavings().GetAvoidedBytes()
	if avoidedBytes > 0 {
		meanWrite := r.GetMeanWrite().AsDuration().Round(latencyPrecision)
		v.add("relay", "%s avoided as a leader since startup; a write takes %v on average", console.FormatBytes(avoidedBytes), meanWrite)
	}
	var relayed []string
	for _, route := range r.GetRoutes() {
		if route.GetRelayed() {
			relayed = append(relayed, route.GetTopic())
		}
	}
	if len(relayed) > 0 {
		v.add("relayed", "%s", human.List(relayed))
	}
}
