package inventory

import (
	"slices"
	"strings"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// offsetsTopic has the consumer groups' committed offsets. Each group belongs to one of its partitions, whose leader is the group's
// coordinator. The pins of those partitions have the offsets.
const offsetsTopic = "__consumer_offsets"

// Groups has the committed offsets of a topic's consumer groups.
type Groups struct {
	// Offsets is sorted by the groups' names.
	Offsets []*framev1.GroupOffsets
	// Time is when the oldest of the coordinators' pins was reported, or zero.
	Time time.Time
	// Omitted counts the groups that did not fit into the pins.
	Omitted int
	// UnknownPartitions counts the partitions of __consumer_offsets whose groups are unknown.
	UnknownPartitions int
}

// coordinators has the committed offsets in the pins of all coordinators.
type coordinators struct {
	byTopic map[catalog.TopicID][]*framev1.TopicOffsets
	// partitions is the number of partitions of __consumer_offsets according to the pins, and known counts those with offsets.
	partitions, known int
	oldest            time.Time
}

func coordinatorsOf(pins *catalog.Pins) coordinators {
	c := coordinators{byTopic: map[catalog.TopicID][]*framev1.TopicOffsets{}}
	for pin := range pins.All() {
		if pin.GetTopic() != offsetsTopic || pins.IsDeleted(catalog.TopicID(pin.GetTopicId())) {
			continue
		}
		c.partitions = max(c.partitions, int(pin.GetPartitionCount()))
		if pin.GetCommittedOffsets() == nil {
			continue
		}
		c.known++
		if c.oldest.IsZero() || catalog.PinTime(pin).Before(c.oldest) {
			c.oldest = catalog.PinTime(pin)
		}
		for _, topic := range pin.GetCommittedOffsets().GetTopics() {
			id := catalog.TopicID(topic.GetTopicId())
			c.byTopic[id] = append(c.byTopic[id], topic)
		}
	}
	return c
}

// groupsOf returns the groups of a topic. Its settings, which may be nil, show partitions of __consumer_offsets that have no pin at all.
func (c coordinators) groupsOf(id catalog.TopicID, settings *framev1.TopicSettings) Groups {
	partitions := max(c.partitions, int(settings.GetOffsetsPartitions()))
	groups := Groups{Time: c.oldest, UnknownPartitions: max(partitions-c.known, 0)}
	for _, topic := range c.byTopic[id] {
		groups.Offsets = append(groups.Offsets, topic.GetGroups()...)
		groups.Omitted += int(topic.GetOmittedGroups())
	}
	slices.SortFunc(groups.Offsets, func(a, b *framev1.GroupOffsets) int { return strings.Compare(a.GetGroup(), b.GetGroup()) })
	return groups
}
