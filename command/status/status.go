// Package status implements `walbridge status`. The status is a GetStatusResponse, which either comes from one daemon or
// is merged from the agents of a cluster by [FromCluster]. [Verdict], [WriteText] and [WriteJSON] render it.
package status

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/client/agentclient"
	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/internal/human"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/fault"
	"github.com/walbridge/walbridge/server/relay/health"
)

// unknownBroker is the broker id of a status that covers the whole cluster.
const unknownBroker = -1

// FromCluster queries the agents of all brokers. Its result has only the relay's health, the clients' traffic, the
// features that run on some broker, the number of partitions with a backup, and the brokers' faults and warnings.
func FromCluster(ctx context.Context, client *kgo.Client) (*walbridgev1.GetStatusResponse, error) {
	reports, err := agentclient.Reports(ctx, client)
	if err != nil {
		return nil, err
	}
	return merge(reports), nil
}

// merge returns the status of a cluster from the reports of its brokers.
func merge(reports map[int32]health.Report) *walbridgev1.GetStatusResponse {
	backup := &walbridgev1.AgentReport{}
	relay := &walbridgev1.RelayStatus{
		Health:    health.Merge(reports),
		Clients:   health.SumClients(reports),
		Selectors: selectorStatuses(reports),
	}
	for _, report := range reports {
		if report.Status == nil {
			continue
		}
		backup.Partitions += report.BackupPartitions
		backup.IneligibleTopics = append(backup.IneligibleTopics, report.IneligibleTopics...)
		relay.HasSession = true
		// If a broker cannot price its savings, the cluster has no total. That broker's savings explain the reason.
		savings := report.Status.GetSavings()
		if savings != nil && savings.DollarsPerHour == nil {
			relay.Savings = savings
		}
	}
	byName := func(a, b *walbridgev1.IneligibleTopic) int { return strings.Compare(a.GetTopic(), b.GetTopic()) }
	slices.SortFunc(backup.IneligibleTopics, byName)
	backup.IneligibleTopics = slices.CompactFunc(backup.IneligibleTopics, func(a, b *walbridgev1.IneligibleTopic) bool { return byName(a, b) == 0 })
	isKnown := relay.Health.GetVerdict() != walbridgev1.RelayVerdict_RELAY_VERDICT_UNSPECIFIED
	features := runningFeatures(reports)
	faults := mergeFindings(reports, func(report health.Report) []string { return faultsOf(report, features) })
	warnings := mergeFindings(reports, func(report health.Report) []string { return report.Warnings })
	isHealthy := isKnown && len(relay.Health.GetProblems()) == 0 && len(faults) == 0
	return &walbridgev1.GetStatusResponse{
		BrokerId: unknownBroker, Relay: relay, Healthy: isHealthy, Faults: faults, Warnings: warnings,
		Agent: &walbridgev1.AgentStatus{State: &walbridgev1.AgentState{Features: features}, Report: backup},
	}
}

// runningFeatures returns the features that run on at least one broker.
func runningFeatures(reports map[int32]health.Report) feature.List {
	var running feature.List
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		for _, f := range reports[id].State.GetFeatures() {
			if f.GetState() == feature.Running && !running.IsRunning(f.GetName()) {
				running = append(running, f)
			}
		}
	}
	return running
}

// faultsOf returns the faults of one broker, given the features that run in its cluster.
func faultsOf(report health.Report, cluster feature.List) []string {
	faults := slices.Concat(fault.Summaries(fault.FindInState(report.State)), report.Faults)
	hasAgent := report.State != nil
	if hasAgent && cluster.IsRunning(feature.SyncBackup) && !feature.Of(report.State).IsEnabled(feature.SyncBackup) {
		faults = append(faults, "walbridge.backup.sync.topics is empty, unlike on other brokers")
	}
	switch {
	case report.Status != nil:
	case !cluster.IsBackingUp(): // The relay reports a missing daemon itself, and the other features need none.
	case hasAgent:
		faults = append(faults, "the daemon does not respond")
	default:
		faults = append(faults, "the state of the backup is unknown")
	}
	return faults
}

// mergeFindings returns each of the brokers' faults or warnings once, with the brokers that have it.
func mergeFindings(reports map[int32]health.Report, findingsOf func(health.Report) []string) []string {
	brokersByFinding := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		for _, summary := range findingsOf(reports[id]) {
			brokersByFinding[summary] = append(brokersByFinding[summary], fmt.Sprint(id))
		}
	}
	var findings []string
	for _, summary := range slices.Sorted(maps.Keys(brokersByFinding)) {
		brokers := slices.Compact(brokersByFinding[summary]) // An agent and its daemon can report the same fault.
		findings = append(findings, fmt.Sprintf("%s (broker %s)", summary, human.List(brokers)))
	}
	return findings
}

// Verdict summarizes the status in one line. It starts in upper case if the daemon is not healthy.
func Verdict(s *walbridgev1.GetStatusResponse) string {
	relay := s.GetRelay()
	h := relay.GetHealth()
	faults := s.GetFaults()
	features := feature.Of(s.GetAgent().GetState())
	isUnknown := h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_UNSPECIFIED
	isRelayOff := features.Get(feature.Relay).GetState() == feature.Off
	// A relay that cannot run on the broker's Kafka has no session, and so no verdict.
	isDisabled := h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED || (isUnknown && isRelayOff)
	isIdle := h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_IDLE
	switch {
	case len(h.GetProblems()) > 0:
		parts := append([]string{health.Describe(h)}, faults...)
		return strings.Join(parts, "; ")
	case len(faults) > 0:
		return "DEGRADED: " + strings.Join(faults, "; ")
	case isUnknown && len(h.GetMissing()) > 0:
		return "UNKNOWN: no broker's agent has responded"
	case isDisabled && features.IsBackingUp() && s.GetAgent().GetReport().GetPartitions() == 0:
		return "idle: the backup has no selected partition to upload, and the relay is disabled"
	case isDisabled && features.IsBackingUp():
		return "backing up: the backup is running, and the relay is disabled"
	case isDisabled && features.IsRunning(feature.Selector):
		return "selector only: the replica selector is enabled, and the relay is not"
	case isDisabled && !relay.GetHasSession() && !s.GetAgentConnected():
		return "disabled: no broker runs the relay with a daemon"
	case isDisabled:
		return "disabled: neither the relay nor the backup is enabled"
	case isIdle && s.GetBrokerId() >= 0:
		return health.Describe(h) + " from this broker"
	default:
		return health.Describe(h)
	}
}
