package status

import (
	"slices"
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// addSyncBackup adds the partitions whose acks wait for the backup, and the selected topics whose acks do not.
func (v *statusView) addSyncBackup(s *walbridgev1.GetStatusResponse) {
	agent := s.GetAgent()
	for _, p := range agent.GetReport().GetIneligiblePartitions() {
		if p.GetSyncSelected() {
			v.add("WARNING", "risk of data loss: topic %s is selected, but not synchronous: %s", p.GetTopic(), p.GetReason())
		}
	}
	if agent.GetSyncStalled() {
		v.add("WARNING", "to release the waiting acks without a backup, remove their topics from walbridge.backup.sync.topics")
	}
	t := v.addTable("SYNCHRONOUS\tSTATE", maxListed)
	for _, p := range agent.GetReport().GetSyncPartitions() {
		states := []string{"ok: a quorum stores each record before its ack"}
		if p.GetStalled() || !hasQuorum(s) {
			states = []string{"STALLED"}
		}
		if p.GetLacksFlush() {
			states = append(states, "RF=1 needs flush.messages=1 to survive a power loss")
		}
		t.Add(partitionName(p.GetTopic(), p.GetPartition()), strings.Join(states, "; "))
	}
}

// stallCause returns what the daemon knows about the cause of a stalled synchronous backup.
func stallCause(s *walbridgev1.GetStatusResponse) string {
	switch {
	case s.GetWaitingFor() != "":
		return "the daemon is waiting for " + s.GetWaitingFor()
	case !hasQuorum(s):
		return "there is no quorum of buckets"
	case !slices.ContainsFunc(s.GetAgent().GetReport().GetSyncPartitions(), (*walbridgev1.SyncPartition).GetStalled):
		return "the broker or its backup is not running"
	default:
		return "uploads fail or do not run; see the broker's log"
	}
}
