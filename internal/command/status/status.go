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

	"github.com/walbridge/walbridge/internal/agentclient"
	"github.com/walbridge/walbridge/internal/human"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// unknownBroker is the broker id of a status that covers the whole cluster.
const unknownBroker = -1

// FromCluster queries the agents of all brokers. Its result has only the relay's health, the clients' traffic, and the
// faults of the brokers that run the backup.
func FromCluster(ctx context.Context, client *kgo.Client) (*walbridgev1.GetStatusResponse, error) {
	reports, err := agentclient.Reports(ctx, client)
	if err != nil {
		return nil, err
	}
	relay := &walbridgev1.RelayStatus{
		Health:    health.Merge(reports),
		Clients:   health.SumClients(reports),
		Selectors: selectorStatuses(reports),
	}
	for _, report := range reports {
		if report.Status == nil {
			continue
		}
		relay.AgentConnected = true
		// If a broker cannot price its savings, the cluster has no total. That broker's savings explain the reason.
		savings := report.Status.GetSavings()
		if savings.DollarsPerHour == nil {
			relay.Savings = savings
		}
	}
	isKnown := relay.Health.GetVerdict() != walbridgev1.RelayVerdict_RELAY_VERDICT_UNSPECIFIED
	faults := mergeFaults(reports)
	isHealthy := isKnown && len(relay.Health.GetProblems()) == 0 && len(faults) == 0
	return &walbridgev1.GetStatusResponse{
		BrokerId: unknownBroker, Relay: relay, Healthy: isHealthy, Faults: faults, BackupActive: isBackupActive(reports),
	}, nil
}

// isBackupActive reports whether any broker runs the backup.
func isBackupActive(reports map[int32]health.Report) bool {
	for _, report := range reports {
		if report.BackupActive {
			return true
		}
	}
	return false
}

// mergeFaults returns each fault once, with the brokers that have it. In a cluster that uses the backup, a broker without a
// status has a fault too, because its acks may not wait for the backup.
func mergeFaults(reports map[int32]health.Report) []string {
	needsStatus := isBackupActive(reports)
	brokersByFault := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		report := reports[id]
		if needsStatus && report.Status == nil {
			report.Faults = []string{"the state of the backup is unknown"}
		}
		for _, fault := range report.Faults {
			brokersByFault[fault] = append(brokersByFault[fault], fmt.Sprint(id))
		}
	}
	var faults []string
	for _, fault := range slices.Sorted(maps.Keys(brokersByFault)) {
		faults = append(faults, fmt.Sprintf("%s (broker %s)", fault, human.List(brokersByFault[fault])))
	}
	return faults
}

// Verdict summarizes the status in one line. It starts in upper case if the daemon is not healthy.
func Verdict(s *walbridgev1.GetStatusResponse) string {
	relay := s.GetRelay()
	h := relay.GetHealth()
	faults := s.GetFaults()
	isUnknown := h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_UNSPECIFIED
	isDisabled := h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_DISABLED
	isIdle := h.GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_IDLE
	switch {
	case len(h.GetProblems()) > 0:
		parts := append([]string{health.Describe(h)}, faults...)
		return strings.Join(parts, "; ")
	case len(faults) > 0:
		return "DEGRADED: " + strings.Join(faults, "; ")
	case isUnknown && len(h.GetMissing()) > 0:
		return "UNKNOWN: no broker's agent has responded"
	case isDisabled && s.GetBackupActive():
		return "backing up: the backup is running, and the relay is disabled"
	case isDisabled && relay.GetClients().GetSelectorEnabled():
		return "selector only: the replica selector is enabled, and the relay is not"
	case isDisabled && !relay.GetAgentConnected():
		return "disabled: no broker runs the relay with a daemon"
	case isDisabled:
		return "disabled: neither the relay nor the backup is enabled"
	case isIdle && s.GetBrokerId() >= 0:
		return health.Describe(h) + " from this broker"
	default:
		return health.Describe(h)
	}
}
