// Package groupstoretest writes snapshots of the groups for tests.
package groupstoretest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/groupstore"
)

// Snapshot describes a snapshot.
type Snapshot struct {
	Broker int32
	// At is the time of the start, and Duration is the time until the end.
	At       time.Time
	Duration time.Duration
	// OffsetsPartitions is the number of partitions of __consumer_offsets. The default is 1.
	OffsetsPartitions int32
	// LeaderEpochs has the covered partitions. The default is partition 0 in epoch 0.
	LeaderEpochs map[int32]int32
	// Topics has the covered topics.
	Topics [][16]byte
	Groups []*framev1.SnapshotGroup
	// IsSplit gives each group, and the coverage, a part of its own.
	IsSplit bool
}

// Put stores a snapshot in a bucket, which may be a quorum. It returns the names of the parts.
func Put(t testing.TB, bucket backends.Bucket, cluster string, s Snapshot) (names []string) {
	last := &framev1.GroupSnapshotPart{Groups: s.Groups, Coverage: &framev1.SnapshotCoverage{
		EndedAtMs: s.At.Add(s.Duration).UnixMilli(), OffsetsPartitions: max(s.OffsetsPartitions, 1), LeaderEpochs: s.LeaderEpochs,
	}}
	if s.LeaderEpochs == nil {
		last.Coverage.LeaderEpochs = map[int32]int32{0: 0}
	}
	for _, topic := range s.Topics {
		last.Coverage.TopicIds = append(last.Coverage.TopicIds, topic[:])
	}
	var parts []*framev1.GroupSnapshotPart
	if s.IsSplit {
		last.Groups = nil
		for _, group := range s.Groups {
			parts = append(parts, &framev1.GroupSnapshotPart{Groups: []*framev1.SnapshotGroup{group}})
		}
	}
	id := groupstore.ID{Broker: s.Broker, StartedAtMs: s.At.UnixMilli()}
	for number, part := range append(parts, last) {
		encoded, err := proto.MarshalOptions{Deterministic: true}.Marshal(part)
		require.NoError(t, err)
		require.NoError(t, groupstore.WritePart(t.Context(), bucket, cluster, id, number, encoded))
		names = append(names, id.PartName(cluster, number))
	}
	return names
}

// Group returns a consumer group of the coordinator partition 0. It has one offset for each of a topic's first partitions, without
// leader epochs and metadata.
func Group(name string, topic [16]byte, offsets ...int64) *framev1.SnapshotGroup {
	stored := &framev1.SnapshotOffsets{TopicId: topic[:], Offsets: offsets, Metadata: make([]string, len(offsets))}
	for partition := range offsets {
		stored.Partitions = append(stored.Partitions, int32(partition))
		stored.LeaderEpochs = append(stored.LeaderEpochs, -1)
	}
	return &framev1.SnapshotGroup{Name: name, Topics: []*framev1.SnapshotOffsets{stored}}
}
