package rpc

import (
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/gc"
	"github.com/walbridge/walbridge/server/write/combine"
)

// RunGC streams the progress of an erasure, or only plans a pass for a dry run, and then streams the decision for each window.
func (s *Service) RunGC(r *walbridgev1.RunGCRequest, stream grpc.ServerStreamingServer[walbridgev1.RunGCResponse]) error {
	store := s.store.Load()
	if store == nil {
		return toStatus(errNotReady)
	}
	var plan *gc.Plan
	var gcErr error
	if r.GetDryRun() {
		plan, gcErr = store.GC.Plan(stream.Context())
	} else {
		plan, gcErr = store.GC.Erase(stream.Context(), func(p gc.Progress) error {
			return stream.Send(&walbridgev1.RunGCResponse{Progress: &walbridgev1.ErasureProgress{
				Started: timestamppb.New(p.Started), Windows: uint32(p.Windows), RemainingWindows: uint32(p.Remaining),
			}})
		})
	}
	if plan == nil {
		return toStatus(gcErr)
	}
	for window := range store.GC.Decisions(plan) {
		err := stream.Send(&walbridgev1.RunGCResponse{
			BrokerId:    window.Broker,
			Incarnation: window.Incarnation,
			Window:      timestamppb.New(window.Time),
			Kind:        kindOf(window.Window),
			Expired:     window.Expired,
			Reason:      window.Reason,
		})
		if err != nil {
			return err
		}
	}
	return toStatus(gcErr)
}

// gcStatus converts the collector's status for GetStatus.
func gcStatus(s gc.Status) *walbridgev1.GCStatus {
	st := &walbridgev1.GCStatus{
		Retention: durationpb.New(s.Retention), Lag: durationpb.New(s.Lag), Windows: uint32(s.Windows), MaxWindows: gc.MaxWindows,
	}
	if s.WindowErr != nil {
		st.BackupError = s.WindowErr.Error()
	}
	if s.HaltErr != nil {
		st.HaltReason = s.HaltErr.Error()
	}
	for _, z := range s.Zones {
		zone := &walbridgev1.GCZoneStatus{Name: z.Name, DeletedObjects: z.Deleted}
		if !z.LastSuccess.IsZero() {
			zone.LastSuccess = timestamppb.New(z.LastSuccess)
		}
		if z.Err != nil {
			zone.LastError = z.Err.Error()
		}
		st.Zones = append(st.Zones, zone)
	}
	return st
}

func kindOf(w gc.Window) string {
	if w.IsRelayed() {
		return combine.Relayed
	}
	return combine.Backup
}
