package rpc

import (
	"cmp"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/backup/gc"
	"github.com/walbridge/walbridge/server/write/appender"
)

type gcStream = grpc.ServerStreamingServer[walbridgev1.RunGCResponse]

// RunGC streams the totals, and then the decision for each window. It rejects a call that is no dry run, because its caller expects an
// erasure, and would take a listing for one.
func (s *Service) RunGC(r *walbridgev1.RunGCRequest, stream gcStream) error {
	if !r.GetDryRun() {
		return toStatus(fmt.Errorf("%w: RunGC requires dry_run; to erase records, run walbridge backup erase", errInvalid))
	}
	backup := s.backup.Load()
	if backup == nil {
		return toStatus(errNotReady)
	}
	return toStatus(sendDryRun(backup, stream))
}

func sendDryRun(backup *Backup, stream gcStream) error {
	totals, decisions, err := backup.GC.DryRun(stream.Context())
	if err != nil {
		return err
	}
	err = stream.Send(&walbridgev1.RunGCResponse{Totals: &walbridgev1.ErasureTotals{
		Windows:            uint32(totals.Windows),
		UninspectedWindows: uint32(totals.Uninspected),
		BytesToDelete:      uint64(totals.BytesToDelete),
		BytesToRewrite:     uint64(totals.BytesToRewrite),
	}})
	if err != nil {
		return err
	}
	for _, w := range backup.Expirer.Remaining() {
		if err := stream.Send(decisionResponse(gc.Decision{Window: w, Reason: gc.WithinRetention}, appender.Relayed)); err != nil {
			return err
		}
	}
	for d := range decisions {
		if err := stream.Send(decisionResponse(d, appender.Backup)); err != nil {
			return err
		}
	}
	return nil
}

func decisionResponse(d gc.Decision, kind string) *walbridgev1.RunGCResponse {
	return &walbridgev1.RunGCResponse{
		BrokerId:    d.Broker,
		Incarnation: d.Incarnation,
		Window:      timestamppb.New(d.Start),
		Period:      d.Period.String(),
		Kind:        kind,
		Reason:      d.Reason,
	}
}

// gcStatus converts the collector's status for GetStatus. relayErrs has the errors of the relay's expiry in the zonal buckets, which
// come first in s.Zones.
func gcStatus(s gc.Status, relayErrs []error) *walbridgev1.GCStatus {
	st := &walbridgev1.GCStatus{
		Retention: durationpb.New(s.Retention), Lag: durationpb.New(s.Lag), Windows: uint32(s.Windows), MaxWindows: gc.MaxWindows,
	}
	if s.WindowErr != nil {
		st.BackupError = s.WindowErr.Error()
	}
	if s.HaltErr != nil {
		st.HaltReason = s.HaltErr.Error()
	}
	for i, err := range relayErrs {
		s.Zones[i].Err = cmp.Or(s.Zones[i].Err, err)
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
