package status

import (
	"cmp"
	"fmt"
	"slices"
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

// addClusterRemedy adds the remedy for the faults of a cluster, whose details only the brokers' own daemons reveal.
func (v *statusView) addClusterRemedy(s *walbridgev1.GetStatusResponse) {
	isUnknown := s.GetRelay().GetHealth().GetVerdict() == walbridgev1.RelayVerdict_RELAY_VERDICT_UNSPECIFIED
	if len(s.GetFaults()) > 0 || isUnknown {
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
	v.addZoneWarnings(s)
	v.addBackupWarnings(s.GetAgent().GetReport())
	v.addGCWarnings(s.GetGc())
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
	}
	price := "their price is unknown"
	if s.WriteDollarsPerMonth != nil {
		price = fmt.Sprintf("they cost %s a month, without storage", human.Dollars(s.GetWriteDollarsPerMonth()))
	}
	v.add("writes", "%.1f a second and %s in the last minute; %s", s.GetWritesPerSecond(), formatRate(s.GetWriteBytesPerSecond()), price)
}

// addSelections adds the topics that each setting selects, and the settings that have no effect.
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
	for _, setting := range fault.IneffectiveSettings(state) {
		v.add("WARNING", "%s", setting.Detail)
		v.addRemedyOnce(v.fields, setting.Remedy, setting.Remedy)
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

// addZoneWarnings adds what is wrong with the buckets that are available. The others are faults.
func (v *statusView) addZoneWarnings(s *walbridgev1.GetStatusResponse) {
	relayErrors := map[string]string{}
	for _, z := range s.GetRelay().GetZones() {
		relayErrors[z.GetName()] = z.GetError()
	}
	var proxied, avoided []string
	var missingObjects uint64
	for _, z := range s.GetZones() {
		missingObjects += z.GetMissingObjects()
		if z.GetProxy() != "" {
			proxied = append(proxied, z.GetName()+" via "+z.GetProxy())
		}
		if relayErrors[z.GetName()] != "" && z.GetState() == walbridgev1.ZoneState_ZONE_STATE_HEALTHY {
			avoided = append(avoided, z.GetName())
		}
	}
	if len(proxied) > 0 {
		v.add("WARNING", "the traffic through an HTTP proxy may cost more than the relay saves: %s", human.List(proxied))
	}
	if len(avoided) > 0 {
		v.add("WARNING", "the relay avoids the bucket in %s: %s", human.List(avoided), human.ShortError(relayErrors[avoided[0]]))
	}
	if missingObjects > 0 {
		v.add("WARNING", "reduced durability: %d objects await re-replication", missingObjects)
	}
}

// addBackupWarnings adds the partitions that the backup does not fully protect.
func (v *statusView) addBackupWarnings(report *walbridgev1.AgentReport) {
	if len(report.GetUnrestorable()) > 0 {
		v.add("WARNING", "risk of data loss: not restorable until the initial upload completes: %s", human.List(report.GetUnrestorable()))
	}
	var ineligible []string
	for _, p := range report.GetIneligibleTopics() {
		if !p.GetSyncSelected() { // The others are faults.
			ineligible = append(ineligible, fmt.Sprintf("%s (%s)", p.GetTopic(), p.GetReason()))
		}
	}
	if len(ineligible) > 0 {
		v.add("WARNING", "not backed up: %s", human.ListUpTo(2, slices.Compact(ineligible)))
	}
	unflushed := fault.UnflushedTopics(report)
	if len(unflushed) > 0 {
		v.add("WARNING", "these RF=1 topics need flush.messages=1 to survive a power loss: %s", human.List(unflushed))
	}
}

// addGCWarnings adds the first error of GC, and the archive's backlog. A halted GC is a fault.
func (v *statusView) addGCWarnings(gc *walbridgev1.GCStatus) {
	if gc.GetHaltReason() != "" {
		return
	}
	for _, z := range gc.GetZones() {
		if z.GetLastError() != "" {
			v.add("gc", "the last pass failed in %s: %s", z.GetName(), human.ShortError(z.GetLastError()))
			break
		}
	}
	archive := gc.GetArchive()
	if archive.GetLastError() != "" {
		v.add("gc", "the last pass failed: %s", human.ShortError(archive.GetLastError()))
	}
	if archive.GetPendingWindows() > 0 {
		v.add("archive", "%d windows to archive", archive.GetPendingWindows())
	}
}
