package groupstore_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/groupstore"
	"github.com/walbridge/walbridge/server/backup/groupstore/groupstoretest"
)

const cluster = catalogtest.Cluster

var (
	orders, payments, uncovered = catalogtest.TopicID, [16]byte{2}, [16]byte{3}
	noon                        = catalogtest.Window
)

func allTopics(catalog.TopicID) bool { return true }

// newStore returns a store of one bucket, so that no write is still in flight when a test deletes its object.
func newStore(t *testing.T) catalog.Store {
	store, err := quorum.New(catalogtest.New(t).Zones()[:1], quorum.Options{})
	require.NoError(t, err)
	return store
}

func onlySnapshot(t *testing.T, store catalog.Store) groupstore.Listed {
	listed, err := groupstore.List(t.Context(), store, cluster, noon)
	require.NoError(t, err)
	require.Len(t, listed, 1)
	return listed[0]
}

func TestListsTheNewestFirst(t *testing.T) {
	store := newStore(t)
	for broker, age := range []time.Duration{time.Second, -time.Second, 0, 25 * time.Hour} {
		groupstoretest.Put(t, store, cluster, groupstoretest.Snapshot{Broker: int32(broker), At: noon.Add(-age)})
	}
	for _, foreign := range []string{"c/groups/notes/a", "c/groups/20261201T1230/a", "c/groups/20261201T1200/1-5-0", "c/groups/20261201T1200/a"} {
		require.NoError(t, backends.Write(t.Context(), store, foreign, []byte("x")))
	}
	hours, err := groupstore.Hours(t.Context(), store, cluster)
	require.NoError(t, err)
	require.Equal(t, []time.Time{noon, noon.Add(-time.Hour), noon.Add(-25 * time.Hour)}, hours)
	listed, err := groupstore.List(t.Context(), store, cluster, noon)
	require.NoError(t, err)
	require.Len(t, listed, 2)
	require.Equal(t, []int32{1, 2}, []int32{listed[0].Broker, listed[1].Broker})
}

func TestReadJoinsTheCoveredPieces(t *testing.T) {
	store := newStore(t)
	rest, ofFailedPartition := groupstoretest.Group("billing", orders, 6), groupstoretest.Group("audit", orders, 9)
	rest.Topics[0].Partitions[0], ofFailedPartition.CoordinatorPartition = 1, 1
	groupstoretest.Put(t, store, cluster, groupstoretest.Snapshot{
		At: noon, Topics: [][16]byte{orders, payments}, IsSplit: true,
		Groups: []*framev1.SnapshotGroup{
			groupstoretest.Group("billing", orders, 4), rest, groupstoretest.Group("billing", uncovered, 1), ofFailedPartition,
			groupstoretest.Group("unwanted", payments, 2),
		},
	})
	snapshot, err := groupstore.Read(t.Context(), store, onlySnapshot(t, store), func(id catalog.TopicID) bool { return id != payments })
	require.NoError(t, err)
	require.Len(t, snapshot.Groups, 1)
	require.True(t, proto.Equal(groupstoretest.Group("billing", orders, 4, 6), snapshot.Groups[0]), snapshot.Groups[0])
}

func TestAllPartsMustBeIntact(t *testing.T) {
	group := groupstoretest.Group("billing", orders, 4)
	snapshot := groupstoretest.Snapshot{At: noon, Topics: [][16]byte{orders}, Groups: []*framev1.SnapshotGroup{group, group}, IsSplit: true}
	invalid := &framev1.GroupSnapshotPart{Groups: []*framev1.SnapshotGroup{{Topics: []*framev1.SnapshotOffsets{{Partitions: []int32{0}}}}}}
	for part := range 3 {
		for _, replacement := range [][]byte{nil, []byte("corrupt"), catalog.MarshalChecksummed(invalid)} {
			store := newStore(t)
			name := groupstoretest.Put(t, store, cluster, snapshot)[part]
			_, err := store.Delete(t.Context(), []string{name})
			require.NoError(t, err)
			if replacement != nil {
				require.NoError(t, backends.Write(t.Context(), store, name, replacement))
			}
			_, err = groupstore.Read(t.Context(), store, onlySnapshot(t, store), allTopics)
			require.True(t, catalog.IsLost(err), "part %d is %q: %v", part, replacement, err)
		}
	}
}

// Set WALBRIDGE_WRITE=1 to update the vector. docs/reference/format.md describes it.
func TestGoldenVector(t *testing.T) {
	const path = "../../../proto/walbridge/frame/v1/testdata/groups.bin"
	store := newStore(t)
	consumers, workers := groupstoretest.Group("billing", orders, 600, -1), groupstoretest.Group("workers", orders, 90)
	consumers.Topics[0].LeaderEpochs[0], consumers.Topics[0].Metadata[0] = 4, "AgAAAaL0kdXG"
	workers.Share, workers.CoordinatorPartition = true, 7
	names := groupstoretest.Put(t, store, cluster, groupstoretest.Snapshot{
		Broker: 1, At: noon.Add(time.Minute), Duration: time.Second, OffsetsPartitions: 50, LeaderEpochs: map[int32]int32{0: 2, 7: 3},
		Topics: [][16]byte{orders}, Groups: []*framev1.SnapshotGroup{consumers, workers},
	})
	require.Equal(t, []string{"c/groups/20261201T1200/1-1796126460000-0"}, names)
	content, err := backends.ReadSmall(t.Context(), store, onlySnapshot(t, store).Parts[0])
	require.NoError(t, err)
	if os.Getenv("WALBRIDGE_WRITE") != "" {
		require.NoError(t, os.WriteFile(path, content, 0o644))
	}
	golden, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, golden, content)
	coverage, err := groupstore.ReadCoverage(t.Context(), store, onlySnapshot(t, store))
	require.NoError(t, err)
	require.Equal(t, map[int32]int32{0: 2, 7: 3}, coverage.GetLeaderEpochs())
}
