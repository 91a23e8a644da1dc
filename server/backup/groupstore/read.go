package groupstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// Snapshot is the content of an intact snapshot.
type Snapshot struct {
	ID
	Coverage *framev1.SnapshotCoverage
	// Groups has only covered partitions and topics. Each group occurs once, and has each topic once, and at least one.
	Groups []*framev1.SnapshotGroup
}

// ReadCoverage reads only the last part of a snapshot. The error satisfies [catalog.IsLost] if that part is corrupt, or if any part is
// missing, as during the snapshot's write.
func ReadCoverage(ctx context.Context, store catalog.Store, listed Listed) (*framev1.SnapshotCoverage, error) {
	last, err := readLastPart(ctx, store, listed)
	return last.GetCoverage(), err
}

// Read reads a snapshot, one part at a time, and keeps the offsets of the topics that isWanted accepts. The error satisfies
// [catalog.IsLost] if any part is missing or corrupt.
func Read(ctx context.Context, store catalog.Store, listed Listed, isWanted func(catalog.TopicID) bool) (*Snapshot, error) {
	last, err := readLastPart(ctx, store, listed)
	if err != nil {
		return nil, err
	}
	m := merger{
		snapshot: &Snapshot{ID: listed.ID, Coverage: last.GetCoverage()},
		isKept:   map[catalog.TopicID]bool{},
		groups:   map[string]*framev1.SnapshotGroup{},
		offsets:  map[groupTopic]*framev1.SnapshotOffsets{},
	}
	for _, topic := range last.GetCoverage().GetTopicIds() {
		m.isKept[catalog.TopicID(topic)] = isWanted(catalog.TopicID(topic))
	}
	for number := range len(listed.Parts) - 1 {
		part, err := readPart(ctx, store, listed.Parts[number])
		if err != nil {
			return nil, err
		}
		m.add(part)
	}
	m.add(last)
	return m.snapshot, nil
}

func readLastPart(ctx context.Context, store catalog.Store, listed Listed) (*framev1.GroupSnapshotPart, error) {
	errIncomplete := fmt.Errorf("%w: broker %d's snapshot of %d lacks a part", backends.ErrNotFound, listed.Broker, listed.StartedAtMs)
	for number := range max(len(listed.Parts), 1) {
		if _, isListed := listed.Parts[number]; !isListed {
			return nil, errIncomplete
		}
	}
	part, err := readPart(ctx, store, listed.Parts[len(listed.Parts)-1])
	if err == nil && part.GetCoverage() == nil {
		return nil, errIncomplete
	}
	return part, err
}

// readPart treats an invalid part as a corrupt one.
func readPart(ctx context.Context, store catalog.Store, object backends.Object) (*framev1.GroupSnapshotPart, error) {
	part := &framev1.GroupSnapshotPart{}
	if err := catalog.ReadMessage(ctx, store, object, part); err != nil {
		return nil, err
	}
	if !isValid(part) {
		return nil, fmt.Errorf("%w: %s has an invalid topic id, or lists of different lengths", backends.ErrChecksum, object.Name)
	}
	return part, nil
}

func isValid(part *framev1.GroupSnapshotPart) bool {
	isInvalidID := func(id []byte) bool { return len(id) != len(catalog.TopicID{}) }
	for _, group := range part.GetGroups() {
		for _, topic := range group.GetTopics() {
			count := len(topic.GetPartitions())
			hasEqualLists := len(topic.GetOffsets()) == count && len(topic.GetLeaderEpochs()) == count && len(topic.GetMetadata()) == count
			if isInvalidID(topic.GetTopicId()) || !hasEqualLists {
				return false
			}
		}
	}
	return !slices.ContainsFunc(part.GetCoverage().GetTopicIds(), isInvalidID)
}

// merger joins the pieces of each group.
type merger struct {
	snapshot *Snapshot
	// isKept is the set of topics that are covered and wanted.
	isKept  map[catalog.TopicID]bool
	groups  map[string]*framev1.SnapshotGroup
	offsets map[groupTopic]*framev1.SnapshotOffsets
}

type groupTopic struct {
	group string
	topic catalog.TopicID
}

func (m merger) add(part *framev1.GroupSnapshotPart) {
	for _, piece := range part.GetGroups() {
		_, isCovered := m.snapshot.Coverage.GetLeaderEpochs()[piece.GetCoordinatorPartition()]
		for _, topic := range piece.GetTopics() {
			if isCovered && m.isKept[catalog.TopicID(topic.GetTopicId())] {
				m.addOffsets(piece, topic)
			}
		}
	}
}

func (m merger) addOffsets(piece *framev1.SnapshotGroup, topic *framev1.SnapshotOffsets) {
	key := groupTopic{piece.GetName(), catalog.TopicID(topic.GetTopicId())}
	if earlier := m.offsets[key]; earlier != nil {
		earlier.Partitions = append(earlier.Partitions, topic.GetPartitions()...)
		earlier.Offsets = append(earlier.Offsets, topic.GetOffsets()...)
		earlier.LeaderEpochs = append(earlier.LeaderEpochs, topic.GetLeaderEpochs()...)
		earlier.Metadata = append(earlier.Metadata, topic.GetMetadata()...)
		return
	}
	m.offsets[key] = topic
	group := m.groups[key.group]
	if group == nil {
		group = &framev1.SnapshotGroup{Name: key.group, CoordinatorPartition: piece.GetCoordinatorPartition(), Share: piece.GetShare()}
		m.groups[key.group] = group
		m.snapshot.Groups = append(m.snapshot.Groups, group)
	}
	group.Topics = append(group.Topics, topic)
}
