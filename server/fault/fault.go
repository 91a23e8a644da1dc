// Package fault decides what is wrong with a daemon, from its status. The daemon's health, `walbridge status` and
// `walbridge status --cluster` all use that one list.
package fault

import (
	"slices"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Find describes everything that makes a daemon unhealthy, other than the relay's problems. The phrases name no topic and
// no bucket URL, because everyone who may describe the Kafka cluster can read them.
func Find(s *walbridgev1.GetStatusResponse) []string {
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
	if UsesBackup(s) {
		faults = append(faults, findInBackup(s)...)
	}
	for _, z := range s.GetZones() {
		switch {
		case z.GetState() == walbridgev1.ZoneState_ZONE_STATE_FAILING:
			faults = append(faults, "zone "+z.GetName()+" is failing")
		case z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN:
			faults = append(faults, "zone "+z.GetName()+" is down")
		case z.GetState() == walbridgev1.ZoneState_ZONE_STATE_INCOMPLETE && UsesBackup(s):
			faults = append(faults, "zone "+z.GetName()+" awaits its rebuild")
		}
	}
	if s.GetGc().GetHaltReason() != "" {
		faults = append(faults, "GC is halted")
	}
	return faults
}

func findInBackup(s *walbridgev1.GetStatusResponse) []string {
	var faults []string
	report := s.GetAgent().GetReport()
	if s.GetAgent().GetSyncStalled() {
		faults = append(faults, "the synchronous backup is stalled, so acks time out: "+stallCause(s))
	}
	if slices.ContainsFunc(report.GetIneligiblePartitions(), (*walbridgev1.IneligiblePartition).GetSyncSelected) {
		faults = append(faults, "a topic that is selected for the synchronous backup is not synchronous")
	}
	if len(report.GetRejectedSections()) > 0 {
		faults = append(faults, "the backup of a partition has stopped at a corrupt or oversized batch")
	}
	if !HasQuorum(s) {
		faults = append(faults, "the backup has no quorum")
	}
	return faults
}

// stallCause returns what the daemon knows about the cause of a stalled synchronous backup.
func stallCause(s *walbridgev1.GetStatusResponse) string {
	switch {
	case s.GetWaitingFor() != "" || !HasQuorum(s):
		return "there is no quorum of buckets"
	case !slices.ContainsFunc(s.GetAgent().GetReport().GetSyncPartitions(), (*walbridgev1.SyncPartition).GetStalled):
		return "the broker or its backup is not running"
	default:
		return "uploads fail or do not run; see the broker's log"
	}
}

// UsesBackup reports whether the backup is running, or has run since the daemon started.
func UsesBackup(s *walbridgev1.GetStatusResponse) bool {
	return s.GetAgent().GetReport() != nil || s.GetFramesWritten() > 0 || s.GetCopiesFailed() > 0
}

// HasQuorum reports whether enough buckets accept writes to store the backup.
func HasQuorum(s *walbridgev1.GetStatusResponse) bool { return WritableZones(s) >= s.GetQuorum() }

// WritableZones returns the number of buckets that accept writes.
func WritableZones(s *walbridgev1.GetStatusResponse) uint32 {
	var count uint32
	for _, z := range s.GetZones() {
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_HEALTHY || z.GetState() == walbridgev1.ZoneState_ZONE_STATE_INCOMPLETE {
			count++
		}
	}
	return count
}
