package inventory

import (
	"context"
	"slices"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// Earlier versions store no snapshots, but have the groups in the pins of __consumer_offsets.

// offerPin offers the groups in a pin, if it has any, to the questions that it covers.
func (s *search) offerPin(pin *framev1.Pin) {
	if pin.GetCommittedOffsets() == nil {
		return
	}
	a := &answer{
		leaderEpoch: pin.GetLeaderEpoch(), time: catalog.PinTime(pin),
		groups: map[catalog.TopicID][]Group{}, omitted: map[catalog.TopicID]int32{},
	}
	for _, stored := range pin.GetCommittedOffsets().GetTopics() {
		topic := catalog.TopicID(stored.GetTopicId())
		a.omitted[topic] += stored.GetOmittedGroups()
		for _, group := range stored.GetGroups() {
			if !s.isWanted(group.GetGroup()) {
				continue
			}
			commits := map[int32]Commit{}
			for i, partition := range group.GetPartitions() {
				commits[partition] = Commit{Offset: group.GetOffsets()[i], LeaderEpoch: group.GetLeaderEpochs()[i]}
			}
			a.groups[topic] = append(a.groups[topic], Group{Name: group.GetGroup(), versions: []map[int32]Commit{commits}})
			s.found[pin.GetPartition()] = true
		}
	}
	for _, q := range s.questions {
		if _, listsTopic := a.omitted[q.topic]; s.covers(pin, q, listsTopic) {
			q.offer(pin.GetPartition(), a)
		}
	}
}

// covers reports whether a pin answers a question. It lists only the topics that have groups.
func (s *search) covers(pin *framev1.Pin, q *question, listsTopic bool) bool {
	isInTime := q.until.IsZero() || !catalog.PinTime(pin).After(q.until)
	switch q.end {
	case deletion:
		// An earlier daemon keeps the groups of a deleted topic in its pins. One that stores leader changes drops them.
		precedesUpgrade := s.coordinatorsSince.IsZero() || catalog.PinTime(pin).Before(s.coordinatorsSince)
		return listsTopic || (precedesUpgrade && len(pin.GetLeaderChanges()) == 0)
	case deselection:
		return listsTopic && isInTime
	}
	return isInTime || q.acceptsLaterPins
}

// offerEarlierPins reads all stored pins if a question about the past lacks an answer. It may concern a time before the upgrade.
func (s *search) offerEarlierPins(ctx context.Context) error {
	lacksAnswer := func(q *question) bool {
		return !q.until.IsZero() && !q.acceptsLaterPins && slices.Contains(q.answers, nil)
	}
	if !slices.ContainsFunc(s.questions, lacksAnswer) {
		return nil
	}
	return s.Pins.EachStored(ctx, s.Store, s.offerPin)
}
