package inventory

import (
	"fmt"
	"slices"
	"time"

	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// question asks for the groups of one topic at one time. Each partition of __consumer_offsets answers it for its own groups.
type question struct {
	topic catalog.TopicID
	// at is the time in question, and until is the time by which a snapshot must have ended. If until is zero, any snapshot counts.
	at, until time.Time
	// end is set if the question is about a topic's last groups, and the snapshots no longer cover that topic.
	end topicEnd
	// acceptsLaterPins makes the groups in the pins of an earlier version count, whatever their time.
	acceptsLaterPins bool
	// selectedAt is when the topic was selected, or zero if that is unknown.
	selectedAt time.Time
	// answers has the best answer of each partition so far, or nil.
	answers []*answer
}

type topicEnd int

const (
	deletion topicEnd = iota + 1
	deselection
)

// answer is what one snapshot has of one partition of __consumer_offsets.
type answer struct {
	leaderEpoch int32
	time        time.Time
	groups      map[catalog.TopicID][]Group
	// omitted counts the groups that did not fit into the pin of an earlier version.
	omitted map[catalog.TopicID]int32
}

// maxOffsetsPartitions bounds the memory that a wrong partition count can take. Kafka's default is 50.
const maxOffsetsPartitions = 10_000

// expect makes the question need the answers of at least so many partitions.
func (q *question) expect(partitions int32) {
	if missing := int(min(partitions, maxOffsetsPartitions)) - len(q.answers); missing > 0 {
		q.answers = append(q.answers, make([]*answer, missing)...)
	}
}

// offer keeps the answer with the highest leader epoch, and then the newest one. An isolated former leader's answers look new.
func (q *question) offer(partition int32, a *answer) {
	if partition < 0 || int(partition) >= len(q.answers) {
		return
	}
	best := q.answers[partition]
	if best == nil || a.leaderEpoch > best.leaderEpoch || (a.leaderEpoch == best.leaderEpoch && a.time.After(best.time)) {
		q.answers[partition] = a
	}
}

// isFromFormerLeader reports whether a partition has had another leader than that of an answer for too long. That leader has stored no
// snapshot, and may have had other groups.
func (s *search) isFromFormerLeader(q *question, partition int) bool {
	return q.answers[partition].leaderEpoch < catalog.LeaderEpochAt(s.coordinators[int32(partition)], q.at.Add(-catalog.StaleAge))
}

// horizon returns the time after which a snapshot must have started in order to improve a question's answers. It is zero if any may.
func (s *search) horizon(q *question) time.Time {
	var oldest time.Time
	for partition, a := range q.answers {
		if a == nil || s.isFromFormerLeader(q, partition) {
			return time.Time{}
		}
		if partition == 0 || a.time.Before(oldest) {
			oldest = a.time
		}
	}
	return oldest
}

// result returns the groups in the answers to a question, and what they may lack.
func (s *search) result(q *question) Groups {
	var groups Groups
	var missing, stale, deposed, omitted int32
	for partition, a := range q.answers {
		if s.judgesOnlyFound && len(s.found) > 0 && !s.found[int32(partition)] {
			continue
		}
		if a == nil {
			missing++
			continue
		}
		groups.Known = append(groups.Known, a.groups[q.topic]...)
		groups.Time = Earlier(groups.Time, a.time)
		omitted += a.omitted[q.topic]
		if isStale(a.time, q.at) {
			stale++
		} else if s.isFromFormerLeader(q, partition) {
			deposed++
		}
	}
	slices.SortFunc(groups.Known, compareNames)

	describe := func(partitions int32) string {
		return human.Count(partitions, "partition") + " of " + catalog.OffsetsTopic
	}
	switch {
	case !q.until.IsZero() && q.selectedAt.After(q.until) && groups.Time.IsZero(): // The backup begins later.
	case missing > 0:
		groups.Unknown = "the backup has no snapshot of " + describe(missing)
	case stale > 0:
		groups.Unknown = fmt.Sprintf("the snapshots of %s end as early as %s", describe(stale), groups.Time.UTC().Format(time.RFC3339))
	case deposed > 0:
		groups.Unknown = "only a former leader has stored snapshots of " + describe(deposed)
	case omitted > 0:
		groups.Unknown = human.Count(omitted, "group") + " did not fit into the backup"
	}
	isYoung := !isStale(q.selectedAt, q.at) || (!isStale(s.coordinatorsSince, q.at) && stale+deposed == 0)
	groups.IsAwaited = groups.Unknown != "" && omitted == 0 && isYoung
	return groups
}
