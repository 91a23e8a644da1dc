package pins

import (
	"errors"
	"fmt"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// rollbackDelay is how long a conflict must last before it is reported. Metadata reaches a live broker within seconds.
const rollbackDelay = 5 * time.Minute

// ErrRolledBack indicates that the stored pins are ahead of the cluster.
var ErrRolledBack = errors.New("a cluster that was restored from snapshots needs a new bucket prefix; otherwise, restart the daemon")

// ErrUnconfirmed indicates that the agent's report does not confirm the stored pins. That is normal for a while, and is no failure.
var ErrUnconfirmed = errors.New("the retention pins are not confirmed")

// rollbackGuard detects that the cluster was restored from snapshots, while its buckets were not.
type rollbackGuard struct {
	// conflicts has the time at which each conflict of the last call was first found.
	conflicts map[conflict]time.Time
	// alarm stays set, because the conflict disappears whenever the broker stops leading the partition.
	alarm error
}

// conflict is a partition that the broker leads according to its agent, but not according to the stored pins. They list the topic as
// deleted, or have another leader with the same or a later epoch.
type conflict struct {
	partition catalog.Partition
	// storedAtMs is the time of the stored pin. It keeps changing if another broker really leads the partition, while this broker
	// has not noticed that the controller has fenced it. Such a conflict therefore does not last.
	storedAtMs int64
}

// findConflicts compares a broker's valid report with the stored pins.
func findConflicts(broker int32, report *framev1.PinSet, stored *catalog.Pins) []conflict {
	isReportedDeleted := map[catalog.TopicID]bool{}
	for _, deleted := range report.GetDeletedTopics() {
		isReportedDeleted[catalog.TopicID(deleted.GetTopicId())] = true
	}
	var conflicts []conflict
	for _, pin := range report.GetPartitions() {
		topic := catalog.TopicID(pin.GetTopicId())
		// The agent still reports the last pins of a deleted topic. A former leader may still report a copy that is released.
		if isReportedDeleted[topic] || pin.GetCopy() != nil {
			continue
		}
		partition := catalog.PartitionOfPin(pin)
		latest := stored.Of(topic, pin.GetPartition())
		hasLaterEpoch := latest.GetLeaderEpoch() > pin.GetLeaderEpoch()
		hasOtherLeader := latest != nil && latest.GetLeaderEpoch() == pin.GetLeaderEpoch() && !stored.IsStoredBy(latest, broker)
		if stored.IsDeleted(topic) {
			conflicts = append(conflicts, conflict{partition: partition})
		} else if hasLaterEpoch || hasOtherLeader {
			conflicts = append(conflicts, conflict{partition, latest.GetReportedAtMs()})
		}
	}
	return conflicts
}

// confirm returns nil if GC may act on the stored pins, because the broker's last report agrees with them. After a rollback of the
// cluster, they would release records that Kafka has again.
//
// A conflict is normal just after a leader change, and while the broker is not live. The error is ErrRolledBack only if a
// live broker has had the same conflict for rollbackDelay, and then until the daemon restarts. Otherwise it is ErrUnconfirmed.
func (g *rollbackGuard) confirm(broker int32, report Report, stored *catalog.Pins) error {
	if g.alarm != nil {
		return g.alarm
	}
	earlier := g.conflicts
	g.conflicts = map[conflict]time.Time{}
	if stored.IsEmpty() {
		return nil
	}
	if report.Pins == nil {
		return fmt.Errorf("%w: the agent has not reported its own", ErrUnconfirmed)
	}
	if err := catalog.CheckPins(report.Pins); err != nil {
		return fmt.Errorf("%w: the agent's report is invalid: %w", ErrUnconfirmed, err)
	}
	conflicts := findConflicts(broker, report.Pins, stored)
	if len(conflicts) == 0 {
		return nil
	}

	unconfirmed := fmt.Errorf("%w: those of %s are newer than the agent's last report", ErrUnconfirmed, conflicts[0].partition)
	if !report.isCurrent() {
		return unconfirmed
	}
	for _, found := range conflicts {
		since, isKnown := earlier[found]
		if !isKnown {
			since = time.Now()
		}
		g.conflicts[found] = since
		if time.Since(since) >= rollbackDelay {
			g.alarm = fmt.Errorf("the stored pins of %s are ahead of the cluster, so GC deletes no backup; %w", found.partition, ErrRolledBack)
			return g.alarm
		}
	}
	return unconfirmed
}
