package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/internal/topiclist"
	"github.com/walbridge/walbridge/recovery/restore"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
)

// evidence is what the cluster and the buckets show about a broker. Its methods do no I/O, except on the log directories.
type evidence struct {
	cluster *clusterState
	pins    *catalog.Pins
	// topicLists are the values of the properties that select topics for the backup, on this broker and on the running ones.
	topicLists []string
	// stored has the logs of the lost partitions. It is nil if they were not read.
	stored *catalog.Catalog
}

// isSelected reports whether a partition is selected for the backup. Its pin states that. Unless the broker has stored a
// current pin, for example because the partition is seconds old, the topic lists can select it too.
func (e evidence) isSelected(p partitionState, broker int32) bool {
	pin := e.pins.Of(p.topicID, p.Partition)
	if catalog.IsSelected(pin) {
		return true
	}
	if e.pins.IsStoredBy(pin, broker) && !e.pins.IsOutdated(broker) {
		return false
	}
	return p.isEligible() && slices.ContainsFunc(e.topicLists, func(list string) bool {
		pattern, err := topiclist.Compile(list)
		return err != nil || pattern.MatchString(p.Topic)
	})
}

// plan returns the logs to write, and a report with the losses that their offsets do not show.
func (e evidence) plan(broker *restore.Broker) ([]restore.Log, *Report) {
	report := newReport(&catalog.Catalog{})
	logs := e.planLogs(broker, report)
	for _, p := range e.cluster.lostDuringReassignment(broker) {
		if e.isSelected(p, broker.ID) {
			report.addLoss(p.id(), "it has no leader and is being reassigned, so its new replicas may be incomplete. "+
				"Cancel the reassignment first: kafka-reassign-partitions.sh --cancel")
		}
	}
	if e.stored != nil && len(logs) > 0 {
		report.addProblemsOf(e.stored, frame.Dir(broker.Cluster, broker.ID))
	}
	report.EvidenceTime = e.pins.ReportedAt(broker.ID)
	return logs, report
}

// planLogs returns the logs of the lost RF=1 partitions, except those that have no backup.
func (e evidence) planLogs(broker *restore.Broker, report *Report) (logs []restore.Log) {
	stored := cmp.Or(e.stored, &catalog.Catalog{Pins: e.pins})
	var unselected []string
	for _, p := range e.cluster.lostPartitions(broker) {
		log := stored.Log(p.id())
		log.ExcludeTiered()
		if len(log.Available()) == 0 && !e.isSelected(p, broker.ID) {
			unselected = append(unselected, p.String())
			continue
		}
		pin := e.pins.Of(p.topicID, p.Partition)
		if pin == nil && len(log.Sections) == 0 {
			report.addLoss(p.id(), log.Doubt)
			continue
		}
		if !e.pins.IsStoredBy(pin, broker.ID) { // An earlier leader cannot know where the log ends.
			log.Doubt = catalog.NoPin
		} else if !pin.GetBackedUp() && !catalog.IsCopied(pin) {
			report.addWarning("%s is no longer backed up, so it may lack its last records", p)
		}
		logs = append(logs, restore.Log{Log: log})
	}
	if len(unselected) > 0 {
		report.addWarning("these RF=1 partitions have no backup, and start empty: %s", strings.Join(unselected, ", "))
	}
	return logs
}

// addProblemsOf adds the corrupt objects of one broker. Another broker's object cannot hide the end of a log that this
// broker has led since, and a gap is reported anyway. Objects that the catalog has only counted may be of any broker.
func (r *Report) addProblemsOf(c *catalog.Catalog, brokerDir string) {
	r.Corrupt = c.Corrupt - len(c.Problems)
	for _, problem := range c.Problems {
		if strings.HasPrefix(problem.Object, brokerDir+"/") {
			r.Problems = append(r.Problems, problem)
			r.Corrupt++
		}
	}
}

func (r *Report) addWarning(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}
