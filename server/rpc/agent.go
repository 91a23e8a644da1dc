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
	// maxRefusals limits how much of a report is kept, so that a status fits into a message.
	maxRefusals = 1000
	// mismatchKept is how long status shows that another broker was rejected. Agents report every 10 seconds.
	mismatchKept = time.Minute
)

// agent is what the daemon knows about the broker's agent.
type agent struct {
	mu       sync.Mutex
	report   *walbridgev1.AgentReport
	reported time.Time
	refusals int
	needed   *RetentionPins
	// mismatch describes the last rejection of another broker.
	mismatch string
	// refused has the time of the last rejection by kind.
	refused map[mismatchKind]time.Time
}

// mismatchKind is what differs.
type mismatchKind struct{ cluster, broker bool }

// ReportAgent keeps the report for GetStatus and the metrics, and what the agent needs for the sweep.
func (s *Service) ReportAgent(_ context.Context, r *walbridgev1.ReportAgentRequest) (*walbridgev1.ReportAgentResponse, error) {
	if err := s.checkIdentity("report", r.GetClusterId(), r.GetBrokerId()); err != nil {
		return nil, toStatus(err)
	}
	if r.GetReport() == nil {
		return nil, toStatus(fmt.Errorf("%w: no report", errInvalid))
	}
	needed, err := s.parseNeeded(r.GetReport().GetRetentionPins())
	if err != nil {
		return nil, toStatus(err)
	}
	s.agent.keep(r.GetReport(), needed)
	return &walbridgev1.ReportAgentResponse{}, nil
}

// checkIdentity rejects requests of brokers that this daemon does not serve. Status shows it, and the log has one line:
// such a broker stores nothing, and otherwise both sides would look healthy.
func (s *Service) checkIdentity(what, cluster string, broker int32) error {
	kind := mismatchKind{cluster: cluster != s.opts.ClusterID, broker: broker != s.opts.BrokerID}
	if kind == (mismatchKind{}) {
		return nil
	}
	err := fmt.Errorf("%w: %s from broker %d of cluster %.100q, this daemon serves broker %d of cluster %q", errIdentity, what,
		broker, cluster, s.opts.BrokerID, s.opts.ClusterID)
	if s.agent.refuse(kind, err.Error()) {
		s.opts.Logger.Warn("broker rejected: correct cluster_id and broker_id, or the address in the broker's rwsm.config.target", "err", err)
	}
	return err
}

func (a *agent) keep(r *walbridgev1.AgentReport, needed *RetentionPins) {
	a.mu.Lock()
	defer a.mu.Unlock()
	// The agent made this report after it had sent the one before. Without that nobody knows how old it is.
	if needed != nil && a.report != nil {
		needed.AsOf = a.reported
		a.needed = needed
	}
	a.report, a.reported, a.refusals = r, time.Now(), len(r.GetIneligiblePartitions())
	r.IneligiblePartitions = r.IneligiblePartitions[:min(len(r.IneligiblePartitions), maxRefusals)]
}

// refuse records a rejection, and reports whether it is the first of its kind for some time.
func (a *agent) refuse(kind mismatchKind, reason string) (first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	first = time.Since(a.refused[kind]) > mismatchKept
	if a.refused == nil {
		a.refused = map[mismatchKind]time.Time{}
	}
	a.mismatch, a.refused[kind] = reason, time.Now()
	return first
}

// status returns the agent's part of GetStatus, nil if no agent has sent anything.
func (a *agent) status() *walbridgev1.AgentStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	st := &walbridgev1.AgentStatus{Report: a.report}
	for _, t := range a.refused {
		if time.Since(t) <= mismatchKept {
			st.IdentityMismatch = a.mismatch
		}
	}
	if a.report != nil {
		st.Time = timestamppb.New(a.reported)
	} else if st.IdentityMismatch == "" {
		return nil
	}
	return st
}

// register registers the metrics. None has a topic label.
func (a *agent) register(registerer prometheus.Registerer) {
	gauge := func(name, help string, value func() float64) {
		registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "walbridge_agent_" + name, Help: help}, value))
	}
	locked := func(value func() float64) func() float64 {
		return func() float64 {
			a.mu.Lock()
			defer a.mu.Unlock()
			return value()
		}
	}
	gauge("partitions", "Leader partitions selected for upload.",
		locked(func() float64 { return float64(a.report.GetPartitions()) }))
	gauge("lag_records", "Records of the selected partitions that are not uploaded yet.",
		locked(func() float64 { return float64(a.report.GetLagRecords()) }))
	gauge("ineligible_partitions", "Selected topics and partitions that the agent cannot upload.",
		locked(func() float64 { return float64(a.refusals) }))
	gauge("unrestorable_partitions", "RF=1 partitions whose logs are not fully uploaded yet.",
		locked(func() float64 { return float64(len(a.report.GetUnrestorable())) }))
	gauge("last_report_timestamp_seconds", "Unix time of the agent's last report, or 0.", locked(func() float64 {
		if a.report == nil {
			return 0
		}
		return float64(a.reported.UnixMilli()) / 1000
	}))
	gauge("identity_mismatch", "1 if a wrong cluster id or broker id was rejected in the last minute.", func() float64 {
		if a.status().GetIdentityMismatch() != "" {
			return 1
		}
		return 0
	})
}
