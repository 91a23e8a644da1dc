package status

import (
	"strings"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/fault"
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
		if p.GetStalled() || !fault.HasQuorum(s) {
			states = []string{"STALLED"}
		}
		if p.GetLacksFlush() {
			states = append(states, "RF=1 needs flush.messages=1 to survive a power loss")
		}
		t.Add(partitionName(p.GetTopic(), p.GetPartition()), strings.Join(states, "; "))
	}
}
