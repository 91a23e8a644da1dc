// Package status implements `walbridge status`. The status is a GetStatusResponse, which either comes from one daemon or
// is merged from the agents of a cluster by [FromCluster]. [Verdict], [WriteText] and [WriteJSON] render it.
package status

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/internal/agentclient"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/health"
)

// unknownBroker is the broker id of a status that covers the whole cluster.
const unknownBroker = -1

// FromCluster queries the agents of all brokers. Its result has only the relay's health and the clients' traffic.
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
	isHealthy := isKnown && len(relay.Health.GetProblems()) == 0
	return &walbridgev1.GetStatusResponse{BrokerId: unknownBroker, Relay: relay, Healthy: isHealthy}, nil
}

// Verdict summarizes the status in one line. It starts in upper case if the daemon is not healthy.
func Verdict(s *walbridgev1.GetStatusResponse) string {
	relay := s.GetRelay()
	h := relay.GetHealth()
	faults := daemonFaults(s)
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
	case isDisabled && relay.GetClients().GetSelectorEnabled():
		return "selector only: the replica selector is enabled, and the relay is not"
	case isDisabled && !relay.GetAgentConnected():
		return "disabled: no broker runs the relay with a daemon"
	case isIdle && s.GetBrokerId() >= 0:
		return health.Describe(h) + " from this broker"
	default:
		return health.Describe(h)
	}
}

// daemonFaults describes everything that makes a daemon unhealthy, other than the relay's problems.
func daemonFaults(s *walbridgev1.GetStatusResponse) []string {
	var faults []string
	if s.GetWaitingFor() != "" {
		faults = append(faults, "the daemon is not ready")
	}
	if s.GetAgent().GetIdentityMismatch() != "" {
		faults = append(faults, "the daemon's configuration does not match the broker")
	}
	for _, f := range s.GetAgent().GetUnsupportedFeatures() {
		if f.GetEnabled() {
			faults = append(faults, "enabled but not supported on this broker: "+f.GetName())
		}
	}
	if s.GetAgent().GetSyncStalled() {
		faults = append(faults, "the synchronous backup is stalled, so acks time out: "+stallCause(s))
	}
	for _, p := range s.GetAgent().GetReport().GetIneligiblePartitions() {
		if p.GetSyncSelected() {
			faults = append(faults, "a topic that is selected for the synchronous backup is not synchronous")
			break
		}
	}
	if len(s.GetAgent().GetReport().GetRejectedSections()) > 0 {
		faults = append(faults, "the backup of a partition has stopped at records that the daemon rejects")
	}
	if usesBackup(s) && !hasQuorum(s) {
		faults = append(faults, "the backup has no quorum")
	}
	for _, z := range s.GetZones() {
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_FAILING {
			faults = append(faults, "zone "+z.GetName()+" is failing")
		}
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN {
			faults = append(faults, "zone "+z.GetName()+" is down")
		}
	}
	if s.GetGc().GetHaltReason() != "" {
		faults = append(faults, "GC is halted")
	}
	return faults
}
