package inventory

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/groupstore"
)

const (
	// precedingSnapshots is how many of each broker's snapshots before the time in question a search may read. It then reads only the last
	// one of each hour. They span at least five minutes, so every earlier snapshot is stale.
	precedingSnapshots = 30
	// snapshotConcurrency limits the snapshots that are read at a time.
	snapshotConcurrency = 8
)

// search answers questions. It goes back in time in rounds, each of which reads at most one snapshot of each broker for a question.
type search struct {
	GroupSource
	isWanted func(group string) bool
	// judgesOnlyFound makes the results ignore the partitions without a wanted group, unless none has one.
	judgesOnlyFound bool

	newest    time.Time
	deletedAt map[catalog.TopicID]time.Time
	// coordinators has the pins of __consumer_offsets by partition, and coordinatorsSince is the time of their first leader change, or zero.
	coordinators      map[int32]*framev1.Pin
	coordinatorsSince time.Time
	offsetsPartitions int32
	// hours has the hours with snapshots, the newest first. listings has the snapshots of some of them by broker, in the same order.
	hours    []time.Time
	listings map[time.Time]map[int32][]groupstore.Listed

	// mu guards the answers and found while snapshots are read.
	mu        sync.Mutex
	questions []*question
	// found is the set of partitions with a wanted group.
	found map[int32]bool
}

func (s GroupSource) newSearch(isWanted func(group string) bool) *search {
	search := &search{
		GroupSource: s, isWanted: isWanted, newest: newestPinTime(s.Pins), deletedAt: s.Pins.DeletedAt(),
		coordinators: map[int32]*framev1.Pin{}, listings: map[time.Time]map[int32][]groupstore.Listed{}, found: map[int32]bool{},
	}
	for pin := range s.Pins.All() {
		if pin.GetTopic() != catalog.OffsetsTopic || s.Pins.IsDeleted(catalog.TopicID(pin.GetTopicId())) {
			continue
		}
		search.coordinators[pin.GetPartition()] = pin
		search.offsetsPartitions = max(search.offsetsPartitions, pin.GetPartitionCount())
		if changes := pin.GetLeaderChanges(); len(changes) > 0 {
			search.coordinatorsSince = Earlier(search.coordinatorsSince, time.UnixMilli(changes[0].GetReportedAtMs()))
		}
	}
	return search
}

// Earlier returns the earlier of two times. It ignores a zero time.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// askLast asks for a topic's last groups. The snapshots cover a topic only until it is deleted or deselected.
func (s *search) askLast(topic catalog.TopicID) *question {
	first := s.Pins.Newest(topic, 0)
	var end time.Time
	if !catalog.IsSelected(first) {
		end = catalog.SelectionTime(first)
	}
	q := s.askAt(topic, Earlier(end, s.deletedAt[topic]))
	if !catalog.IsSelected(first) {
		q.end = deselection
	} else if s.Pins.IsDeleted(topic) {
		q.end = deletion
	}
	// Kafka creates __consumer_offsets for the first group, and that may have been after the topic's end.
	hadNoGroups := first.GetSettings() != nil && first.GetSettings().GetOffsetsPartitions() == 0
	if !q.until.IsZero() && hadNoGroups && !isStale(catalog.PinTime(first), q.at) {
		q.answers = nil
	}
	return q
}

// askAt asks for a topic's groups at a time. The zero time stands for the end of the backup.
func (s *search) askAt(topic catalog.TopicID, at time.Time) *question {
	q := &question{topic: topic, at: Earlier(at, s.newest), until: at}
	first := s.Pins.Newest(topic, 0)
	if catalog.IsSelected(first) {
		q.selectedAt = catalog.SelectionTime(first)
	}
	q.expect(max(s.offsetsPartitions, first.GetSettings().GetOffsetsPartitions()))
	s.questions = append(s.questions, q)
	return q
}

// results runs a search that has one question for each topic.
func (s *search) results(ctx context.Context) (map[catalog.TopicID]Groups, error) {
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	all := map[catalog.TopicID]Groups{}
	for _, q := range s.questions {
		all[q.topic] = s.result(q)
	}
	return all, nil
}

func (s *search) run(ctx context.Context) (err error) {
	if len(s.questions) == 0 {
		return nil
	}
	for _, pin := range s.coordinators {
		s.offerPin(pin)
	}
	s.hours, err = groupstore.Hours(ctx, s.Store, s.Cluster)
	if err != nil {
		return err
	}
	for round := range precedingSnapshots + len(s.hours) {
		if err := s.runRound(ctx, round); err != nil {
			return err
		}
	}
	return s.offerEarlierPins(ctx)
}

// request is a snapshot that some questions need.
type request struct {
	groupstore.Listed
	questions []*question
}

func (s *search) runRound(ctx context.Context, round int) (err error) {
	requests := map[groupstore.ID]*request{}
	candidates := map[time.Time][]groupstore.Listed{}
	for _, q := range s.questions {
		horizon, isOpen := s.horizonIn(round, q)
		if !isOpen {
			continue
		}
		if _, isListed := candidates[q.until]; !isListed {
			if candidates[q.until], err = s.candidates(ctx, q.until, round); err != nil {
				return err
			}
		}
		for _, listed := range candidates[q.until] {
			if !listed.StartedAt().After(horizon) {
				continue
			}
			if requests[listed.ID] == nil {
				requests[listed.ID] = &request{Listed: listed}
			}
			requests[listed.ID].questions = append(requests[listed.ID].questions, q)
		}
	}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(snapshotConcurrency)
	for _, r := range requests {
		reads.Go(func() error { return s.read(ctx, r) })
	}
	return reads.Wait()
}

// horizonIn returns the time after which the snapshots of a round must have started for a question, and reports whether any can have.
func (s *search) horizonIn(round int, q *question) (horizon time.Time, isOpen bool) {
	if round == 0 { // It reads every broker's snapshot, because that of a later leader can be the older one.
		return time.Time{}, true
	}
	horizon = s.horizon(q)
	isHourTooOld := round >= precedingSnapshots && !s.hours[round-precedingSnapshots].Add(time.Hour).After(horizon)
	return horizon, len(q.answers) > 0 && !isHourTooOld
}

// candidates returns each broker's snapshot for a round, among those that have started by a time, unless that is zero.
func (s *search) candidates(ctx context.Context, until time.Time, round int) (candidates []groupstore.Listed, _ error) {
	if !s.newest.IsZero() { // A snapshot from a clock that was far ahead would otherwise hide all later ones.
		until = Earlier(until, s.newest.Add(catalog.LiveAge))
	}
	isLater := func(t time.Time) bool { return !until.IsZero() && t.After(until) }
	hours, position := s.hours, round
	if round >= precedingSnapshots {
		hours, position = hours[round-precedingSnapshots:][:1], 0
	}
	hours = slices.DeleteFunc(slices.Clone(hours), isLater)
	passed := map[int32]int{}
	for _, hour := range hours[:min(len(hours), 2)] { // A running broker stores the preceding snapshots within half an hour.
		byBroker, err := s.list(ctx, hour)
		if err != nil {
			return nil, err
		}
		for broker, listed := range byBroker {
			listed = listed[sort.Search(len(listed), func(i int) bool { return !isLater(listed[i].StartedAt()) }):]
			if i := position - passed[broker]; i >= 0 && i < len(listed) {
				candidates = append(candidates, listed[i])
			}
			passed[broker] += len(listed)
		}
	}
	return candidates, nil
}

func (s *search) list(ctx context.Context, hour time.Time) (map[int32][]groupstore.Listed, error) {
	if s.listings[hour] == nil {
		all, err := groupstore.List(ctx, s.Store, s.Cluster, hour)
		if err != nil {
			return nil, err
		}
		s.listings[hour] = map[int32][]groupstore.Listed{}
		for _, listed := range all {
			s.listings[hour][listed.Broker] = append(s.listings[hour][listed.Broker], listed)
		}
	}
	return s.listings[hour], nil
}

// read offers a snapshot to the questions whose topics it covers. It ignores one that is incomplete or corrupt.
func (s *search) read(ctx context.Context, r *request) error {
	isAsked := map[catalog.TopicID]bool{}
	for _, q := range r.questions {
		isAsked[q.topic] = true
	}
	snapshot, err := groupstore.Read(ctx, s.Store, r.Listed, func(topic catalog.TopicID) bool { return isAsked[topic] })
	if catalog.IsLost(err) {
		return nil
	}
	if err != nil {
		return err
	}
	isCovered := map[catalog.TopicID]bool{}
	for _, topic := range snapshot.Coverage.GetTopicIds() {
		isCovered[catalog.TopicID(topic)] = true
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	answers := s.answersOf(snapshot)
	for _, q := range r.questions {
		if isCovered[q.topic] && (q.until.IsZero() || snapshot.Coverage.GetEndedAtMs() <= q.until.UnixMilli()) {
			q.expect(snapshot.Coverage.GetOffsetsPartitions())
			for partition, a := range answers {
				q.offer(partition, a)
			}
		}
	}
	return nil
}

// answersOf returns a snapshot's answer for each partition that it covers.
func (s *search) answersOf(snapshot *groupstore.Snapshot) map[int32]*answer {
	answers := map[int32]*answer{}
	for partition, epoch := range snapshot.Coverage.GetLeaderEpochs() {
		answers[partition] = &answer{leaderEpoch: epoch, time: snapshot.StartedAt(), groups: map[catalog.TopicID][]Group{}}
	}
	for _, group := range snapshot.Groups {
		if !s.isWanted(group.GetName()) {
			continue
		}
		s.found[group.GetCoordinatorPartition()] = true
		groups := answers[group.GetCoordinatorPartition()].groups
		for _, stored := range group.GetTopics() {
			commits := map[int32]Commit{}
			for i, partition := range stored.GetPartitions() {
				commits[partition] = Commit{Offset: stored.GetOffsets()[i], LeaderEpoch: stored.GetLeaderEpochs()[i], Metadata: stored.GetMetadata()[i]}
			}
			topic := catalog.TopicID(stored.GetTopicId())
			groups[topic] = append(groups[topic], Group{Name: group.GetName(), IsShare: group.GetShare(), versions: []map[int32]Commit{commits}})
		}
	}
	return answers
}
