package status

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/human"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/fault"
)

// addDaemon adds the sections that describe the local daemon, its agent and its buckets.
func (v *statusView) addDaemon(s *walbridgev1.GetStatusResponse) {
	v.startFields()
	uptime := s.GetUptime().AsDuration().Round(time.Second)
	v.add("daemon", "%s, incarnation %d, up %s", s.GetVersion(), s.GetIncarnation(), uptime)
	if s.GetWaitingFor() != "" {
		v.add("waiting for", "%s", human.ShortError(s.GetWaitingFor()))
	}
	v.addAgent(s)
	if s.GetBrokerId() < 0 { // The daemon opens its buckets only when it knows its broker.
		return
	}
	v.add("identity", "broker %d of cluster %s, rack %s, local zone %s", s.GetBrokerId(), s.GetClusterId(),
		cmp.Or(s.GetRack(), "unknown"), cmp.Or(s.GetLocalZone(), "none"))
	if fault.UsesBackup(s) {
		v.addBackup(s)
	}
	v.addPool(s.GetPool())
	v.addZones(s)
	v.addGC(s)
	v.addRelay(s.GetRelay())
}

func (v *statusView) addBackup(s *walbridgev1.GetStatusResponse) {
	v.add("backup", "%d frames, %s; %d frames under-replicated; %d uploads failed",
		s.GetFramesWritten(), console.FormatBytes(s.GetBytesWritten()), s.GetFramesUnderReplicated(), s.GetCopiesFailed())
	price := "their price is unknown"
	if s.WriteDollarsPerMonth != nil {
		price = fmt.Sprintf("their requests to %d buckets cost $%.0f a month", len(s.GetZones()), s.GetWriteDollarsPerMonth())
	}
	v.add("writes", "%.1f a second in the last minute; %s", s.GetWritesPerSecond(), price)
	needed := fmt.Sprintf("%d of %d buckets must store each upload", s.GetQuorum(), len(s.GetZones()))
	if fault.HasQuorum(s) {
		v.add("quorum", "%s; available: %d", needed, fault.WritableZones(s))
	} else {
		v.add("quorum", "LOST: %s; available: %d", needed, fault.WritableZones(s))
	}
}

// addPool adds the pre-warmed writers, once the relay or the backup has tried to open one.
func (v *statusView) addPool(pool *walbridgev1.PoolStatus) {
	if pool.GetCreated() == 0 && pool.GetFailed() == 0 {
		return
	}
	v.add("pool", "%d writers ready; %d of %d were ready when a write needed them; %d failed to open",
		pool.GetReady(), pool.GetAcquiredWarm(), pool.GetAcquired(), pool.GetFailed())
}

// addZones adds the table of buckets. The backup and the relay track a bucket's health separately, and the table shows
// the more severe state.
func (v *statusView) addZones(s *walbridgev1.GetStatusResponse) {
	t := v.addTable("ZONE\tSTATE\tBUCKET\tLAST ERROR", 0)
	for _, z := range s.GetZones() {
		state := "healthy"
		if s.GetWaitingFor() != "" {
			state = "unknown" // A bucket that passes the read check may still reject the claims.
		}
		lastError := "-"
		if z.GetLastError() != "" {
			lastError = z.GetLastErrorTime().AsTime().Format(time.RFC3339) + ": " + human.ShortError(z.GetLastError())
		}
		for _, relayZone := range s.GetRelay().GetZones() {
			if relayZone.GetName() == z.GetName() && relayZone.GetError() != "" {
				state = "avoided by the relay since " + relayZone.GetSince().AsTime().Format(time.RFC3339)
				lastError = human.ShortError(relayZone.GetError())
			}
		}
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_INCOMPLETE && fault.UsesBackup(s) {
			state = "awaits its rebuild"
		}
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_FAILING {
			state = "failing"
		}
		if z.GetState() == walbridgev1.ZoneState_ZONE_STATE_DOWN {
			state = "down since " + z.GetDownSince().AsTime().Format(time.RFC3339)
		}
		t.Add(z.GetName(), state, z.GetUrl(), lastError)

		if z.GetProxy() != "" {
			v.add("WARNING", "zone %s uses the HTTP proxy %s, whose traffic may cost more than the relay saves",
				z.GetName(), z.GetProxy())
		}
		if z.GetMissingObjects() > 0 {
			v.add("WARNING", "reduced durability: %d objects await re-replication to zone %s",
				z.GetMissingObjects(), z.GetName())
		}
	}
}

// addAgent adds the agent's state. An agent sends reports only while the backup is enabled.
func (v *statusView) addAgent(s *walbridgev1.GetStatusResponse) {
	agent := s.GetAgent()
	if agent.GetIdentityMismatch() != "" {
		v.add("mismatch", "%s", agent.GetIdentityMismatch())
	}
	report := agent.GetReport()
	switch {
	case report != nil:
		v.add("agent", "%s on Kafka %s, reported at %s; backing up %d partitions, lag %d records",
			report.GetAgentVersion(), report.GetKafkaVersion(), agent.GetTime().AsTime().Format(time.RFC3339),
			report.GetPartitions(), report.GetLagRecords())
	case s.GetRelay().GetAgentConnected():
		v.add("agent", "connected for the relay")
	case len(agent.GetUnsupportedFeatures()) > 0:
		v.add("agent", "loaded; relay and backup inactive")
	default:
		v.add("agent", "has not reported")
	}
	for _, feature := range agent.GetUnsupportedFeatures() {
		v.add("unsupported", "%s: %s", feature.GetName(), feature.GetReason())
	}
	v.addUnprotectedPartitions(agent)
	v.addRejectedSections(report.GetRejectedSections())
	v.addSyncBackup(s)
}

// addUnprotectedPartitions adds the partitions that the backup does not protect.
func (v *statusView) addUnprotectedPartitions(agent *walbridgev1.AgentStatus) {
	report := agent.GetReport()
	const notRestorable = "risk of data loss: not restorable until the initial upload completes"
	unrestorable := report.GetUnrestorable()
	if len(unrestorable) > maxListed {
		listed := strings.Join(unrestorable[:maxListed], ", ")
		v.add("WARNING", "%s: %s and %d more", notRestorable, listed, len(unrestorable)-maxListed)
	} else if len(unrestorable) > 0 {
		v.add("WARNING", "%s: %s", notRestorable, strings.Join(unrestorable, ", "))
	}

	ineligible := v.addTable("NOT BACKED UP\tREASON", maxListed)
	for _, p := range report.GetIneligiblePartitions() {
		name := p.GetTopic()
		if p.Partition != nil { // Otherwise the reason applies to the whole topic.
			name = partitionName(p.GetTopic(), p.GetPartition())
		}
		ineligible.Add(name, p.GetReason())
	}
}

// addRejectedSections adds the offsets at which the backup of a partition cannot continue.
func (v *statusView) addRejectedSections(sections []*walbridgev1.RejectedSection) {
	if len(sections) == 0 {
		return
	}
	v.add("WARNING", "risk of data loss: the backup has stopped at the offsets below. For a large batch, raise limits.copy_bytes. "+
		"For a corrupt batch, elect another leader, or run kafka-delete-records.sh with the offset after the batch that the reason names")
	t := v.addTable("REJECTED\tOFFSETS\tREASON", maxListed)
	for _, s := range sections {
		offsets := fmt.Sprintf("%d to %d", s.GetBaseOffset(), s.GetLastOffset())
		t.Add(partitionName(s.GetTopic(), s.GetPartition()), offsets, s.GetReason())
	}
}

// addGC adds GC's failures. It adds the retention and the counters only if the backup is in use.
func (v *statusView) addGC(s *walbridgev1.GetStatusResponse) {
	gc := s.GetGc()
	if gc.GetHaltReason() != "" {
		v.add("gc", "halted: %s", gc.GetHaltReason())
		return
	}
	if gc != nil && fault.UsesBackup(s) {
		v.add("gc", "retention %s", gc.GetRetention().AsDuration())
	}
	for _, z := range gc.GetZones() {
		if fault.UsesBackup(s) && z.GetDeletedObjects() > 0 {
			v.add("gc", "zone %s: %d objects deleted", z.GetName(), z.GetDeletedObjects())
		}
		if z.GetLastError() != "" {
			v.add("gc", "zone %s: last error: %s", z.GetName(), human.ShortError(z.GetLastError()))
		}
	}
	archive := gc.GetArchive()
	if archive.GetPendingWindows() > 0 || archive.GetLastError() != "" {
		state := cmp.Or(archive.GetLastError(), "in progress")
		v.add("archive", "%d windows to archive; %s", archive.GetPendingWindows(), state)
	}
}

// partitionName returns Kafka's name for a partition, such as orders-3.
func partitionName(topic string, partition int32) string {
	return fmt.Sprintf("%s-%d", topic, partition)
}
