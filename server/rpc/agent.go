package rpc

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/timestamppb"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

const (
	// maxIneligible limits the ineligible partitions kept from a report, so that the status fits in one message.
	maxIneligible = 1000
	// maxReportAge is how long an agent with durable acks may not report before the daemon counts as unhealthy.
	maxReportAge = time.Minute
	// mismatchTTL is how long the status shows an identity mismatch. Agents report every 10 seconds.
	mismatchTTL = time.Minute
	// unsupportedTTL is how long the status shows unsupported features. An agent that has none does not report that.
	unsupportedTTL = 30 * time.Second
)

// agentState holds the latest report of the broker's agent.
type agentState struct {
	mu         sync.Mutex
	report     *walbridgev1.AgentReport
	reported   time.Time
	ineligible int
	pins       *walbridgev1.RetentionPins
	// unsupported was reported at unsupportedAt.
	unsupported   []*walbridgev1.UnsupportedFeature
	unsupportedAt time.Time
	// mismatch describes the last rejection of another broker.
	mismatch string
	// rejectedAt has the time of the last rejection by kind.
	rejectedAt map[mismatchKind]time.Time
}

type mismatchKind struct{ cluster, broker bool }

// ReportAgent records the unsupported features or the report for GetStatus and metrics, and retention pins for GC.
func (s *Service) ReportAgent(
	_ context.Context, r *walbridgev1.ReportAgentRequest,
) (*walbridgev1.ReportAgentResponse, error) {
	if err := s.checkIdentity("report", r.GetClusterId(), r.GetBrokerId()); err != nil {
		return nil, toStatus(err)
	}
	switch {
	case r.GetReport() != nil:
		s.agent.recordReport(r.GetReport())
	case len(r.GetUnsupportedFeatures()) > 0:
		s.agent.recordUnsupported(r.GetUnsupportedFeatures())
	default:
		return nil, toStatus(fmt.Errorf("%w: no report", errInvalid))
	}
	return &walbridgev1.ReportAgentResponse{}, nil
}

// RetentionPins returns the pins that the agent reported last, or nil.
func (s *Service) RetentionPins() *walbridgev1.RetentionPins {
	s.agent.mu.Lock()
	defer s.agent.mu.Unlock()
	return s.agent.pins
}

func (a *agentState) recordReport(r *walbridgev1.AgentReport) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.RetentionPins != nil {
		a.pins, r.RetentionPins = r.RetentionPins, nil
	}
	a.report, a.reported, a.ineligible = r, time.Now(), len(r.GetIneligiblePartitions())
	r.IneligiblePartitions = r.IneligiblePartitions[:min(len(r.IneligiblePartitions), maxIneligible)]
}

func (a *agentState) recordUnsupported(features []*walbridgev1.UnsupportedFeature) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsupported, a.unsupportedAt = features, time.Now()
}

// recordMismatch reports whether this is the first mismatch of its kind within mismatchTTL.
func (a *agentState) recordMismatch(kind mismatchKind, reason string) (first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	first = time.Since(a.rejectedAt[kind]) > mismatchTTL
	if a.rejectedAt == nil {
		a.rejectedAt = map[mismatchKind]time.Time{}
	}
	a.mismatch, a.rejectedAt[kind] = reason, time.Now()
	return first
}

// status returns the agent's part of GetStatus, nil if no agent has sent anything.
func (a *agentState) status() *walbridgev1.AgentStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	st := &walbridgev1.AgentStatus{Report: a.report}
	for _, t := range a.rejectedAt {
		if time.Since(t) <= mismatchTTL {
			st.IdentityMismatch = a.mismatch
		}
	}
	if time.Since(a.unsupportedAt) <= unsupportedTTL {
		st.UnsupportedFeatures = a.unsupported
	}
	if a.report != nil {
		st.Time = timestamppb.New(a.reported)
		st.Blocked = len(a.report.GetBlockedPartitions()) > 0 ||
			a.report.GetDurableAcks() && time.Since(a.reported) > maxReportAge
	} else if st.IdentityMismatch == "" && len(st.UnsupportedFeatures) == 0 {
		return nil
	}
	return st
}

// registerMetrics registers the metrics. None has a topic label.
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
		locked(func() float64 { return float64(a.report.GetLagRecords()) }))
	gauge("ineligible_partitions", "Selected topics and partitions that the agent cannot upload.",
		locked(func() float64 { return float64(a.ineligible) }))
	gauge("unrestorable_partitions", "RF=1 partitions whose logs are not fully uploaded yet.",
		locked(func() float64 { return float64(len(a.report.GetUnrestorable())) }))
	gauge("blocked_partitions", "Partitions with durable acks that reject clients until they are recovered.",
		locked(func() float64 { return float64(len(a.report.GetBlockedPartitions())) }))
	gauge("brokers_without_durable_acks", "Live brokers that lack the agent or durable acks, if any broker has them.",
		locked(func() float64 { return float64(len(a.report.GetBrokersWithoutDurableAcks())) }))
	gauge("durable_acks", "1 if the agent reports that durable acks are enabled.", locked(func() float64 {
		if a.report.GetDurableAcks() {
			return 1
		}
		return 0
	}))
	gauge("last_report_timestamp_seconds", "Unix time of the agent's last report, or 0.", locked(func() float64 {
		if a.report == nil {
			return 0
		}
		return float64(a.reported.UnixMilli()) / 1000
	}))
}
