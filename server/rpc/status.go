package rpc

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// GetStatus returns the daemon's health and counters without accessing the buckets.
func (s *Service) GetStatus(
	_ context.Context, request *walbridgev1.GetStatusRequest,
) (*walbridgev1.GetStatusResponse, error) {
	if !s.identity.isBound() {
		return &walbridgev1.GetStatusResponse{
			Version: s.opts.Version, BrokerId: -1, WaitingFor: waitingForAgent, Agent: s.agent.status(),
			Started: timestamppb.New(s.started), Uptime: durationpb.New(time.Since(s.started)),
		}, nil
	}
	zones := s.broker.Bucket.Status()
	r := &walbridgev1.GetStatusResponse{
		Version:               s.opts.Version,
		ClusterId:             s.Identity().ClusterID,
		BrokerId:              s.Identity().BrokerID,
		Started:               timestamppb.New(s.started),
		Uptime:                durationpb.New(time.Since(s.started)),
		Quorum:                uint32(zones.Quorum),
		InflightBytes:         uint64(s.inflight.used()),
		MaxInflightBytes:      uint64(s.inflight.max),
		UploadsFailed:         s.uploadsFailed.Load(),
		FramesUnderReplicated: zones.UnderReplicated,
		Agent:                 s.agent.status(),
	}
	s.addRack(r)
	r.Relay = s.broker.Relay.Status()
	r.Healthy = r.Relay.GetHealth().GetVerdict() != walbridgev1.RelayVerdict_RELAY_VERDICT_FAILING
	if request.GetTopics() {
		r.Relay.Topics = s.broker.Relay.Topics()
	}
	if r.GetAgent().GetIdentityMismatch() != "" || r.GetAgent().GetBlocked() ||
		slices.ContainsFunc(r.GetAgent().GetUnsupportedFeatures(), (*walbridgev1.UnsupportedFeature).GetEnabled) {
		r.Healthy = false
	}
	missing := map[string]int{}
	if store := s.store.Load(); store != nil {
		missing = store.Missing()
		stats := store.Copier.Stats()
		r.Incarnation, r.Pool = store.Incarnation, store.PoolStatus()
		r.FramesWritten, r.BytesWritten = stats.Frames, stats.Bytes
		r.Writers = &walbridgev1.WriterStatus{
			Writers: uint32(stats.Writers), Busy: uint32(stats.Busy), Queued: uint32(stats.Queued),
		}
		r.Gc = gcStatus(store.GC.Status())
		r.Healthy = r.Healthy && r.Gc.HaltReason == ""
	} else {
		r.WaitingFor, r.Healthy = *s.waitingFor.Load(), false
	}
	for _, z := range zones.Zones {
		zone := &walbridgev1.ZoneStatus{
			Name: z.Name, Url: s.opts.URLs[z.Name], State: walbridgev1.ZoneState_ZONE_STATE_HEALTHY,
			MissingObjects: uint64(missing[z.Name]), Proxy: s.opts.Proxies[z.Name],
		}
		if z.Down {
			zone.State, r.Healthy = walbridgev1.ZoneState_ZONE_STATE_DOWN, false
			zone.DownSince = timestamppb.New(z.DownSince)
		}
		if z.LastError != nil {
			zone.LastError, zone.LastErrorTime = z.LastError.Error(), timestamppb.New(z.LastErrorTime)
		}
		r.Zones = append(r.Zones, zone)
	}
	return r, nil
}
