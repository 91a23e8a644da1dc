package status

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/shell"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/fault"
)

// addFaults adds the cause and the remedy of each fault that the verdict names.
func (v *statusView) addFaults(s *walbridgev1.GetStatusResponse) {
	for _, f := range fault.Find(s) {
		v.add("problem", "%s", f.Detail)
		v.addRemedyOnce(v.fields, f.Remedy, f.Remedy)
	}
}

// addClusterFindings adds a cluster's warnings, and its selected topics without a backup.
// Only the brokers' own daemons reveal their details, and those of the faults.
func (v *statusView) addClusterFindings(s *walbridgev1.GetStatusResponse) {
	for _, topic := range s.GetAgent().GetReport().GetIneligibleTopics() {
		v.add("no backup", "%s: %s", shell.Name(topic.GetTopic()), topic.GetReason())
	}
	for _, warning := range s.GetWarnings() {
		v.add("WARNING", "%s", warning)
	}
	isUnknown := s.GetRelay().GetHealth().GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_UNSPECIFIED
	if len(s.GetFaults()) > 0 || len(s.GetWarnings()) > 0 || isUnknown {
		v.fields.AddContinuation(shell.Comment("run walbridge status on the broker's host for the cause and the remedy"))
	}
}

// addDaemon adds the fields that describe the local daemon, its agent and its buckets.
func (v *statusView) addDaemon(s *walbridgev1.GetStatusResponse) {
	v.startFields()
	uptime := s.GetUptime().AsDuration().Round(time.Second)
	if s.GetBrokerId() < 0 { // The daemon opens its buckets only when it knows its broker.
		v.add("daemon", "%s, up %s", s.GetVersion(), uptime)
		return
	}
	v.add("daemon", "%s, up %s, for broker %d of cluster %s; local zone: %s", s.GetVersion(), uptime, s.GetBrokerId(), s.GetClusterId(),
		cmp.Or(s.GetLocalZone(), "none"))
	v.addBuckets(s)
	if fault.UsesBackup(s) {
		v.addBackup(s)
	}
	v.addSelections(s.GetAgent().GetState())
	v.addPool(s.GetPool())
	v.addRelay(s.GetRelay())
	v.addWarnings(s)
}

func (v *statusView) addBuckets(s *walbridgev1.GetStatusResponse) {
	state := fmt.Sprintf("%d of %d are available", fault.WritableZones(s), len(s.GetZones()))
	if s.GetWaitingFor() != "" {
		state = "not in use yet" // A bucket that passes the read check may still reject the claims.
	}
	if fault.UsesBackup(s) {
		state += fmt.Sprintf("; the backup needs %d", s.GetQuorum())
	}
	v.add("buckets", "%s", state)
}

func (v *statusView) addBackup(s *walbridgev1.GetStatusResponse) {
	report := s.GetAgent().GetReport()
	if feature.Of(s.GetAgent().GetState()).IsBackingUp() {
		v.add("backup", "partitions: %d, synchronous: %d, records not uploaded yet: %d",
			report.GetPartitions(), len(report.GetSyncPartitions()), report.GetLagRecords())
		v.add("lag", "%.1f s for new records", fault.Lag(report).Seconds())
		v.addCheck(s.GetBackupCheck())
	}
	price := "their price is unknown"
	if s.WriteDollarsPerMonth != nil {
		price = fmt.Sprintf("they cost %s a month, without storage", human.Dollars(s.GetWriteDollarsPerMonth()))
	}
	v.add("writes", "%.1f a second and %s in the last minute; %s", s.GetWritesPerSecond(), formatRate(s.GetWriteBytesPerSecond()), price)
	if s.GetMeanWriteLatency() != nil {
		v.add("latency", "%.1f ms per write, on average", s.GetMeanWriteLatency().AsDuration().Seconds()*1000)
	}
}

// addCheck adds the result of the daemon's last check of the backup. The faults and the warnings describe the gaps.
func (v *statusView) addCheck(check *walbridgev1.BackupCheckStatus) {
	if check.GetChecked() == nil {
		return
	}
	result := "no gap"
	if gaps := check.GetReuploading().GetRanges() + check.GetLost().GetRanges(); gaps > 0 {
		result = human.Count(int(gaps), "gap")
	}
	v.add("check", "%s in the uploaded records at %s", result, check.GetChecked().AsTime().Format(time.RFC3339))
}

// addSelections adds the topics that each setting selects.
func (v *statusView) addSelections(state *walbridgev1.AgentState) {
	const maxTopics = 5
	for _, selection := range state.GetSelections() {
		topics := selection.GetTopics()
		if len(topics) == 0 || !feature.Of(state).IsEnabled(selection.GetFeature()) {
			continue
		}
		names := strings.Join(topics[:min(len(topics), maxTopics)], ", ")
		if selection.GetTotal() > maxTopics {
			names += fmt.Sprintf(" and %d more", selection.GetTotal()-maxTopics)
		}
		v.add("topics", "%s: %s", selection.GetProperty(), names)
	}
}

// addPool adds the pre-warmed writers, once the relay or the backup has tried to open one.
func (v *statusView) addPool(pool *walbridgev1.PoolStatus) {
	if pool.GetCreated() == 0 && pool.GetFailed() == 0 {
		return
	}
	text := fmt.Sprintf("pre-warmed writers: %d ready, %d used", pool.GetReady(), pool.GetAcquiredWarm())
	if pool.GetFailed() > 0 {
		text += fmt.Sprintf(", %d failed to open", pool.GetFailed())
	}
	v.add("pool", "%s", text)
}

// addWarnings adds the daemon's warnings with their remedies.
func (v *statusView) addWarnings(s *walbridgev1.GetStatusResponse) {
	for _, warning := range fault.FindWarnings(s) {
		v.add("WARNING", "%s", warning.Detail)
		v.addRemedyOnce(v.fields, warning.Remedy, warning.Remedy)
	}
}
