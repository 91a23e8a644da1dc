package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/shell"
)

const (
	// minSampledShare is the fraction of a partition's time in the metadata that its samples must span. It is less than 1, so
	// that a leader election during the first or the last sample of a long measurement does not make the report partial.
	minSampledShare = 0.95
	// minHiddenSamples is the number of samples that must show a topic as hidden. The metadata lags behind the creation and the
	// deletion of logs, so a single sample proves nothing.
	minHiddenSamples = 2
)

// gapTracker finds the data that is missing from a series of samples. The zero value is ready to use.
//
// Only the first and the last sample of a partition matter. Missing samples between them are not a gap, because [LogMeter] uses
// the difference between two samples, however far apart they are.
type gapTracker struct {
	partitions map[PartitionID]*partitionHistory
	// hiddenSamples has the number of samples in which each topic was hidden.
	hiddenSamples map[string]int
	// lastGroups is the coverage of the groups in the latest sample, and incompleteGroups in the latest sample that had gaps.
	lastGroups, incompleteGroups groupCoverage
	// groupSamples is the number of samples of the groups, and completeGroupSamples the number of those without gaps.
	groupSamples, completeGroupSamples float64
}

// partitionHistory is what the samples have shown of one partition.
type partitionHistory struct {
	// inMetadata spans the samples whose metadata had the partition.
	inMetadata timeSpan
	// sampled spans the samples that had the partition's log.
	sampled timeSpan
	// lastErr is the error of the latest failed request to the partition's leader, or nil if no such request has failed.
	lastErr error
	// failedLeader is the id of the broker that caused lastErr.
	failedLeader int32
}

// timeSpan is the time from the first to the last of some events. The zero value has no events.
type timeSpan struct{ first, last time.Time }

func (s *timeSpan) extendTo(event time.Time) {
	if s.first.IsZero() {
		s.first = event
	}
	s.last = event
}

func (s *timeSpan) seconds() float64 { return s.last.Sub(s.first).Seconds() }

// add records a sample.
func (g *gapTracker) add(s *sample) {
	if g.partitions == nil {
		g.partitions = map[PartitionID]*partitionHistory{}
		g.hiddenSamples = map[string]int{}
	}
	for topic := range s.hiddenTopics {
		g.hiddenSamples[topic]++
	}
	for id, partition := range s.partitions {
		if g.partitions[id] == nil {
			g.partitions[id] = &partitionHistory{}
		}
		history := g.partitions[id]
		history.inMetadata.extendTo(s.at)

		_, isSampled := s.logs[id]
		leaderErr := s.failures[partition.leader]
		if isSampled {
			history.sampled.extendTo(s.at)
		} else if leaderErr != nil {
			history.lastErr = leaderErr
			history.failedLeader = partition.leader
		}
	}
}

// addGroups records the coverage of the groups in a sample.
func (g *gapTracker) addGroups(coverage groupCoverage) {
	g.lastGroups = coverage
	g.groupSamples++
	if len(coverage.gaps()) == 0 {
		g.completeGroupSamples++
	} else {
		g.incompleteGroups = coverage
	}
}

// withGaps returns the load with the fields set that describe its gaps.
func (g *gapTracker) withGaps(load Load) Load {
	load.FailedBrokers = map[int32]error{}
	wasEverVisible := map[string]bool{}
	for id, history := range g.partitions {
		wasEverVisible[id.Topic] = true
		if history.sampled.seconds() >= minSampledShare*history.inMetadata.seconds() {
			continue
		}
		load.Incomplete = append(load.Incomplete, id.Topic)
		if history.lastErr != nil {
			load.FailedBrokers[history.failedLeader] = history.lastErr
		}
	}
	load.Incomplete = sortedSet(load.Incomplete)

	for topic, samples := range g.hiddenSamples {
		if samples >= minHiddenSamples && !wasEverVisible[topic] {
			load.Hidden = append(load.Hidden, topic)
		}
	}
	slices.Sort(load.Hidden)

	load.OldCommits = g.lastGroups.withOldCommits
	load.HiddenRacks = g.lastGroups.withHiddenRacks
	load.groups = groupCoverage{readable: g.lastGroups.readable}
	if g.completeGroupSamples < minSampledShare*g.groupSamples {
		load.groups = g.incompleteGroups
	}
	return load
}

// groupCoverage tells what one sample lacks of the groups. Its lists have group ids.
type groupCoverage struct {
	// failedBrokers has the error of each broker that has not returned all of its groups, by broker id.
	failedBrokers map[int32]error
	// denied lists the groups that the user may not describe.
	denied []string
	// failed lists the groups that had another error.
	failed []string
	// withHiddenRacks lists the groups that have a member whose rack is not visible.
	withHiddenRacks []string
	// withOldCommits lists the groups that count as reading, although their commits are old.
	withOldCommits []string
	// readable is the number of groups without an error.
	readable int
}

// gaps returns a sentence for each reason why consumers are missing from the estimate.
func (c groupCoverage) gaps() []string {
	var gaps []string
	for _, id := range slices.Sorted(maps.Keys(c.failedBrokers)) {
		gaps = append(gaps, fmt.Sprintf("consumer groups that broker %d coordinates are left out: %v", id, c.failedBrokers[id]))
	}
	if len(c.denied) > 0 {
		gaps = append(gaps, "these consumer groups are left out, because the user lacks the Describe permission on them: "+
			listGroups(c.denied))
	}
	if len(c.failed) > 0 {
		gaps = append(gaps, "these consumer groups are left out, because their members and offsets are unavailable or too large: "+
			listGroups(c.failed))
	}
	return gaps
}

func listGroups(ids []string) string {
	var quoted []string
	for _, id := range slices.Sorted(slices.Values(ids)) {
		quoted = append(quoted, shell.Name(id))
	}
	return human.List(quoted)
}
