package rpc

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/timestamppb"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// maxIneligible limits the ineligible partitions kept from a report, so that the status fits in one message. A
	// partition is ineligible if it is selected for the backup but cannot be uploaded, as in a compacted topic.
	maxIneligible = 1000
	// maxReportAge is the longest gap between the reports of an agent with synchronous partitions. After a longer gap, they
	// count as stalled, and the daemon counts as unhealthy.
	maxReportAge = time.Minute
	// mismatchTTL is how long the status shows an identity mismatch. A rejected agent retries within 10 seconds.
	mismatchTTL = time.Minute
	// reportTTL is how long the status shows what the agent has reported. A broker that restarts without the agent, or with
	// nothing to report, sends no request that would replace the last one.
	reportTTL = 5 * time.Second
	// syncFeature is the name of the synchronous backup among the unsupported features.
	syncFeature = "synchronous backup"
)

// agentState holds what the broker's agent has last sent to [Service.ReportAgent]: its report, which is the status of the
// backup, and its problems.
type agentState struct {
	mu sync.Mutex
	// request is the latest request, without its retention pins. It is nil until the agent has reported.
	request    *walbridgev1.ReportAgentRequest
	reportedAt time.Time
	// pins are the retention pins of the latest report that had any. A pin is the first offset of a partition that GC must
	// retain (ADR 33).
	pins           *walbridgev1.RetentionPins
	pinsReportedAt time.Time
	// mismatch describes the last rejected call of an agent whose broker this daemon does not serve.
	mismatch string
	// rejectedAt has the time of the last rejection of each kind.
	rejectedAt map[mismatchKind]time.Time
}

// mismatchKind records which parts of a caller's identity differ from the daemon's.
type mismatchKind struct{ cluster, broker bool }

// isMatch reports whether no part differs.
func (k mismatchKind) isMatch() bool { return !k.cluster && !k.broker }

// ReportAgent records the agent's state, which replaces the previous state. GetStatus and the
// metrics show what was recorded, and GC uses the report's retention pins.
func (s *Service) ReportAgent(
	_ context.Context, r *walbridgev1.ReportAgentRequest,
) (*walbridgev1.ReportAgentResponse, error) {
	s.agent.record(r)
	return &walbridgev1.ReportAgentResponse{}, nil
}

// isAgentConnected reports whether an agent has a session or sends reports.
func (s *Service) isAgentConnected() bool {
	hasSession := s.identity.isBound() && s.broker.Relay.HasSession()
	return hasSession || s.agent.hasRecentRequest()
}

func (a *agentState) hasRecentRequest() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.isRecent()
}

// isRecent reports whether the latest request is younger than reportTTL. The caller holds mu.
func (a *agentState) isRecent() bool { return time.Since(a.reportedAt) <= reportTTL }

// RetentionPins returns the pins that the agent reported last, or nil, and the time of that report.
func (s *Service) RetentionPins() (*walbridgev1.RetentionPins, time.Time) {
	s.agent.mu.Lock()
	defer s.agent.mu.Unlock()
	return s.agent.pins, s.agent.pinsReportedAt
}

// record takes ownership of a request, and removes the parts that the status does not show.
func (a *agentState) record(r *walbridgev1.ReportAgentRequest) {
	a.mu.Lock()
	defer a.mu.Unlock()
	report := r.GetReport()
	if report.GetRetentionPins() != nil {
		a.pins = report.RetentionPins
		a.pinsReportedAt = time.Now()
		report.RetentionPins = nil
	}
	if len(report.GetIneligiblePartitions()) > maxIneligible {
		report.IneligiblePartitions = report.IneligiblePartitions[:maxIneligible]
	}
	a.request = r
	a.reportedAt = time.Now()
}

// recordMismatch records that a request was rejected for its cluster id or broker id. It reports whether this is the first
// mismatch of its kind within mismatchTTL.
func (a *agentState) recordMismatch(kind mismatchKind, reason string) (first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	first = time.Since(a.rejectedAt[kind]) > mismatchTTL
	if a.rejectedAt == nil {
		a.rejectedAt = map[mismatchKind]time.Time{}
	}
	a.mismatch = reason
	a.rejectedAt[kind] = time.Now()
	return first
}

// status returns the agent's part of GetStatus.
func (a *agentState) status() *walbridgev1.AgentStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	st := &walbridgev1.AgentStatus{}
	for _, t := range a.rejectedAt {
		if time.Since(t) <= mismatchTTL {
			st.IdentityMismatch = a.mismatch
		}
	}
	if a.isRecent() {
		st.Report = a.request.GetReport()
		st.Time = timestamppb.New(a.reportedAt)
		st.UnsupportedFeatures = a.request.GetUnsupportedFeatures()
		st.IgnoredProperties = a.request.GetIgnoredProperties()
	}
	synchronous := a.request.GetReport().GetSyncPartitions()
	isReportOverdue := len(synchronous) > 0 && time.Since(a.reportedAt) > maxReportAge
	st.SyncStalled = isReportOverdue || slices.ContainsFunc(synchronous, (*walbridgev1.SyncPartition).GetStalled)
	return st
}

// isSyncUnavailable reports whether the synchronous backup selects an ineligible topic, or cannot run on the broker.
func isSyncUnavailable(s *walbridgev1.AgentStatus) bool {
	for _, feature := range s.GetUnsupportedFeatures() {
		if feature.GetName() == syncFeature && feature.GetEnabled() {
			return true
		}
	}
	return slices.ContainsFunc(s.GetReport().GetIneligiblePartitions(), (*walbridgev1.IneligiblePartition).GetSyncSelected)
}

// registerMetrics registers the gauges that expose the latest report. No gauge has a topic label.
func (a *agentState) registerMetrics(registerer prometheus.Registerer) {
	gauge := func(name, help string, value func() float64) {
		opts := prometheus.GaugeOpts{Name: "walbridge_agent_" + name, Help: help}
		registerer.MustRegister(prometheus.NewGaugeFunc(opts, value))
	}
	locked := func(value func() float64) func() float64 {
		return func() float64 {
			a.mu.Lock()
			defer a.mu.Unlock()
			return value()
		}
	}
	gauge("lag_records", "Records of the selected partitions that are not uploaded yet.",
		locked(func() float64 { return float64(a.request.GetReport().GetLagRecords()) }))
	gauge("unrestorable_partitions", "Selected partitions whose logs are not fully uploaded yet.",
		locked(func() float64 { return float64(len(a.request.GetReport().GetUnrestorable())) }))
	gauge("sync_partitions", "Leader partitions whose acks wait for the synchronous backup.",
		locked(func() float64 { return float64(len(a.request.GetReport().GetSyncPartitions())) }))
	gauge("sync_stalled", "1 if the upload of a synchronous partition is stalled, so that its acks time out.",
		func() float64 { return oneIf(a.status().GetSyncStalled()) })
	gauge("sync_unavailable", "1 if a topic is selected for the synchronous backup, but its acks do not wait for it.",
		func() float64 { return oneIf(isSyncUnavailable(a.status())) })
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
