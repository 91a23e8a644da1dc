// Package fault derives the faults of a daemon from its status. The daemon's health, `walbridge status`,
// `walbridge status --cluster` and `walbridge doctor` all use its lists. The relay lists its problems itself.
package fault

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/feature"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/shell"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
)

// Fault is one cause that makes a daemon unhealthy, or a warning.
type Fault struct {
	Code Code
	// Summary names no topic and no bucket URL, because everyone who may describe the Kafka cluster can read it.
	Summary string
	// Detail has the cause or the consequence, for users of the daemon's socket.
	Detail string
	Remedy string
}

// Code identifies a kind of fault for programs. Only the kinds that a program distinguishes have one.
type Code int

const (
	Other Code = iota
	// BucketUnusable is the code of the faults and warnings that a failure of a bucket explains.
	BucketUnusable
)

var noAgent = Fault{
	Summary: "no agent is connected",
	Detail:  "nothing is relayed or backed up; synchronous acks either do not wait for the backup, or time out",
	Remedy: "start the broker with -javaagent and in the socket's group; " +
		"check rwsm.config.target and remote.log.wal.storage.manager.class.name",
}

var historyForked = Fault{
	Summary: "the cluster is a clone, or was restored or rebuilt, and needs a new bucket prefix",
	Detail:  "the buckets have the backup of another history, so nothing is backed up or relayed, and synchronous acks wait",
	Remedy: "on every host of this cluster, set a new prefix in the URL of each bucket and of the archive, and restart the daemon; " +
		releaseRemedy,
}

// Find returns the daemon's faults. It omits those that only follow from another fault in the list, except a stall.
func Find(s *walbridgev1.GetStatusResponse) []Fault {
	faults := findInAgent(s)
	if s.GetBrokerId() < 0 { // The daemon opens its buckets only when it knows its broker.
		return faults
	}
	if s.GetHistoryForked() {
		return append(faults, historyForked)
	}
	if IsSyncStalled(s.GetAgent().GetReport()) { // Clients are waiting, so this remedy precedes those of the causes.
		detail := "uploads fail or do not run, so producers time out and consumers get no new records; see the broker's log"
		faults = append(faults, Fault{Summary: "synchronous acks are stalled", Detail: detail, Remedy: stallRemedy})
	}
	faults = append(faults, findInBuckets(s)...)
	if UsesBackup(s) {
		faults = append(faults, findInBackup(s)...)
	}
	return faults
}

// findInBuckets returns the most basic reason why the daemon cannot use all of its buckets.
func findInBuckets(s *walbridgev1.GetStatusResponse) []Fault {
	if s.GetWaitingFor() != "" {
		detail := "the daemon is waiting for " + human.ShortError(s.GetWaitingFor())
		if s.GetWaitsForHistory() {
			detail += "; until then nothing is backed up, and synchronous acks wait"
			return []Fault{{Summary: "the daemon is not ready", Detail: detail, Remedy: "the wait ends by itself; " + releaseRemedy}}
		}
		return []Fault{bucketFault("the daemon is not ready", detail)}
	}
	faults := findInZones(s)
	if len(faults) == 0 && s.GetGc().GetHaltReason() != "" {
		detail := "GC: " + human.ShortError(s.GetGc().GetHaltReason())
		remedy := "stop any other daemon with this broker's id; after an outage of the buckets, GC resumes within a minute"
		return []Fault{{Summary: "GC is halted", Detail: detail, Remedy: remedy}}
	}
	return faults
}

// Summaries returns the summary of each fault.
func Summaries(faults []Fault) []string {
	var summaries []string
	for _, f := range faults {
		summaries = append(summaries, f.Summary)
	}
	return summaries
}

func findInAgent(s *walbridgev1.GetStatusResponse) []Fault {
	agent := s.GetAgent()
	if agent.GetIdentityMismatch() != "" {
		remedy := "correct the daemon's configuration and restart it, or point the broker at its own daemon with rwsm.config.target"
		return []Fault{{Summary: "the daemon's configuration does not match the broker", Detail: agent.GetIdentityMismatch(), Remedy: remedy}}
	}
	if !s.GetAgentConnected() {
		return []Fault{noAgent}
	}
	faults := FindInState(agent.GetState())
	if feature.Of(agent.GetState()).IsRunning(feature.Relay) && !s.GetRelay().GetHasSession() {
		remedy := "a starting broker connects within seconds; otherwise, search its log for: Fetches are direct"
		faults = append(faults, Fault{Summary: "the relay is not connected", Detail: "replication to and from this broker is direct", Remedy: remedy})
	}
	return faults
}

// FindInState returns the faults in an agent's own state, which need no daemon.
func FindInState(state *walbridgev1.AgentState) []Fault {
	var faults []Fault
	for _, f := range state.GetFeatures() {
		if f.GetState() == feature.Failed {
			title := feature.Title(f.GetName())
			remedy := "remove the cause and restart the broker"
			if offSwitch := feature.OffSwitch(f.GetName()); offSwitch != "" {
				remedy += ", or switch the feature off with " + offSwitch
			}
			faults = append(faults, Fault{
				Summary: "the " + title + " is enabled, but cannot run",
				Detail:  title + ": " + f.GetReason(),
				Remedy:  remedy,
			})
		}
	}
	if len(state.GetIgnoredProperties()) > 0 {
		faults = append(faults, Fault{
			Summary: "a dynamic property is invalid, misspelled or not dynamic",
			Detail:  "the agent ignores the dynamic value of " + listNames(state.GetIgnoredProperties()),
			Remedy:  "delete it with kafka-configs.sh --delete-config, and find out who has set it",
		})
	}
	return faults
}

// listNames lists texts that everyone with AlterConfigs can choose.
func listNames(untrusted []string) string {
	var names []string
	for _, name := range untrusted {
		names = append(names, shell.Name(name))
	}
	return human.List(names)
}

// hostRemedy is the remedy for a host that delays synchronous acks.
const hostRemedy = "if the other hosts are healthy, stop this broker or move its leaders to them"

// stallRemedy ends a stall of the synchronous backup. It first names the remedy that keeps the backup.
const stallRemedy = hostRemedy + "; otherwise, " + releaseRemedy

const releaseRemedy = "to release the acks without a backup, remove their topics from walbridge.backup.sync.topics"

func findInBackup(s *walbridgev1.GetStatusResponse) []Fault {
	var faults []Fault
	report := s.GetAgent().GetReport()
	if !hasQuorum(s) {
		faults = append(faults, Fault{
			Summary: "the backup has no quorum",
			Detail:  "new records have no backup",
			Remedy:  "bring a quorum of buckets back",
		})
	}

	if s.GetArchiveError() != "" {
		detail := "no record can be restored or replayed: " + human.ShortError(s.GetArchiveError())
		faults = append(faults, bucketFault("the archive is unavailable", detail))
	}

	var ineligible []string
	for _, p := range report.GetIneligibleTopics() {
		ineligible = append(ineligible, fmt.Sprintf("%s (%s)", p.GetTopic(), p.GetReason()))
	}
	if len(ineligible) > 0 {
		faults = append(faults, Fault{
			Summary: "a selected topic lacks the backup that its list asks for",
			Detail:  "risk of data loss: " + human.ListUpTo(2, ineligible),
			Remedy:  "upgrade the agent",
		})
	}

	if overdue := s.GetBackupCheck().GetOverdueCopies(); len(overdue) > 0 {
		faults = append(faults, Fault{
			Summary: "a compacted partition has had no complete, current copy for an hour",
			Detail:  "risk of data loss: the backup has an old table, or none, for " + human.List(overdue),
			Remedy:  "check the bandwidth to the buckets, and search the broker's log for \"Abandoning the copy\"; each election starts a copy again",
		})
	}

	var stopped []string
	for _, r := range report.GetRejectedSections() {
		stopped = append(stopped, fmt.Sprintf("%s-%d at offset %d (%s)", r.GetTopic(), r.GetPartition(), r.GetBaseOffset(), r.GetReason()))
	}
	if len(stopped) > 0 {
		faults = append(faults, Fault{
			Summary: "the backup has stopped at a batch that it can neither store nor skip",
			Detail:  "risk of data loss: " + human.ListUpTo(2, stopped),
			Remedy: "if the topic is synchronous, move it to walbridge.backup.topics until this fault has ended, and then back; " +
				"otherwise elect another leader, and check that the daemon and the agent have the same version",
		})
	}

	if missing := s.GetBackupCheck().GetReuploading(); missing.GetOffsets() > 0 {
		faults = append(faults, Fault{
			Summary: "the buckets have lost uploaded records",
			Detail:  "risk of data loss: the buckets have lost uploaded records, which the broker is uploading again: " + describeOffsets(missing),
			Remedy:  "keep these records in Kafka until the upload ends, and find out what has deleted the objects; run walbridge doctor",
		})
	}

	isLagExplained := !hasQuorum(s) || s.GetWaitingFor() != "" || IsSyncStalled(report) || len(stopped) > 0
	if isFallingBehind(report) && !isLagExplained {
		faults = append(faults, Fault{
			Summary: "the backup is falling behind",
			Detail: fmt.Sprintf("risk of data loss: new records have waited %v for their upload, up from %v within a minute",
				Lag(report).Round(time.Second), earlierLag(report).Round(time.Second)),
			Remedy: "check the bandwidth to the buckets, and the host's CPU and disks; or move leaders to other brokers, or select fewer topics",
		})
	}
	return faults
}

// describeOffsets returns the number of some offsets, and their first ranges.
func describeOffsets(missing *walbridgev1.MissingOffsets) string {
	text := human.Count(int(missing.GetOffsets()), "offset") + ", in " + strings.Join(missing.GetFirstRanges(), "; ")
	if others := int(missing.GetRanges()) - len(missing.GetFirstRanges()); others > 0 {
		text += "; and " + human.Count(others, "other range")
	}
	return text
}

// maxHealthyLag is the lag that a restart of the daemon or a burst of records may cause. The alert WalbridgeBackupBehind has it too.
const maxHealthyLag = 30 * time.Second

// isFallingBehind reports whether the lag of new records is high and growing.
func isFallingBehind(report *walbridgev1.AgentReport) bool {
	return Lag(report) > maxHealthyLag && Lag(report) > earlierLag(report)
}

// Lag returns how long the oldest new record has waited for its upload.
func Lag(report *walbridgev1.AgentReport) time.Duration {
	return time.Duration(report.GetLagMs()) * time.Millisecond
}

func earlierLag(report *walbridgev1.AgentReport) time.Duration {
	return time.Duration(report.GetEarlierLagMs()) * time.Millisecond
}

// bucketFault returns the fault of a daemon that cannot use a bucket.
func bucketFault(summary, detail string) Fault {
	const remedy = "check the bucket, the network and the daemon's credentials; the daemon retries by itself"
	return Fault{Code: BucketUnusable, Summary: summary, Detail: detail, Remedy: remedy}
}

// findInZones returns one fault for all failing buckets, with the error of the first, and one for all incomplete buckets.
func findInZones(s *walbridgev1.GetStatusResponse) []Fault {
	var faults []Fault
	failing := zonesIn(s, walbridgev1.ZoneState_ZONE_STATE_FAILING, walbridgev1.ZoneState_ZONE_STATE_DOWN)
	if len(failing) > 0 {
		detail := failing[0].GetUrl() + ": " + human.ShortError(failing[0].GetLastError())
		faults = append(faults, bucketFault("unavailable bucket in "+zoneNames(failing), detail))
	}
	incomplete := zonesIn(s, walbridgev1.ZoneState_ZONE_STATE_INCOMPLETE)
	if len(incomplete) > 0 && UsesBackup(s) {
		faults = append(faults, Fault{
			Summary: "incomplete bucket in " + zoneNames(incomplete),
			Detail:  "reduced durability: the bucket is new or was emptied, and awaits its rebuild",
			Remedy:  "keep the other buckets until the daemon has rebuilt it",
		})
	}
	return faults
}

func zonesIn(s *walbridgev1.GetStatusResponse, states ...walbridgev1.ZoneState) []*walbridgev1.ZoneStatus {
	var zones []*walbridgev1.ZoneStatus
	for _, z := range s.GetZones() {
		if slices.Contains(states, z.GetState()) {
			zones = append(zones, z)
		}
	}
	return zones
}

func zoneNames(zones []*walbridgev1.ZoneStatus) string {
	var names []string
	for _, z := range zones {
		names = append(names, z.GetName())
	}
	return human.List(names)
}

// UsesBackup reports whether the backup is running, or has run since the daemon started.
func UsesBackup(s *walbridgev1.GetStatusResponse) bool {
	return feature.Of(s.GetAgent().GetState()).IsBackingUp() || s.GetFramesWritten() > 0
}

// IsSyncStalled reports whether the acks of a synchronous partition wait in vain.
func IsSyncStalled(report *walbridgev1.AgentReport) bool {
	return slices.ContainsFunc(report.GetSyncPartitions(), (*walbridgev1.SyncPartition).GetStalled)
}

// hasQuorum reports whether enough buckets accept writes to store the backup.
func hasQuorum(s *walbridgev1.GetStatusResponse) bool { return WritableZones(s) >= int(s.GetQuorum()) }

// WritableZones returns the number of buckets that accept writes.
func WritableZones(s *walbridgev1.GetStatusResponse) int {
	return len(zonesIn(s, walbridgev1.ZoneState_ZONE_STATE_HEALTHY, walbridgev1.ZoneState_ZONE_STATE_INCOMPLETE))
}
