package catalog

import (
	"errors"
	"io/fs"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

func TestReadRequiresQuorum(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	plan := faulty.NewPlan(1)
	plan.Set(faulty.Faults{Fail: 1, Err: errors.New("down")}, faulty.List)
	f.Buckets[0], f.Buckets[1] = faulty.Wrap(f.Buckets[0], plan), faulty.Wrap(f.Buckets[1], plan)
	c := New(catalogtest.Cluster, f.Quorum(), func(Partition) bool { return true })
	require.Error(t, c.Read(t.Context()))
}

func TestDurable(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 4, nil)
	f.PutBatches(0, 8, 2, catalogtest.OnlyIn(1))
	f.PutBatches(0, 8, 2, catalogtest.OnlyIn(2)) // Two uploads with one replica each are not a quorum.
	f.PutBatches(0, 12, 2, nil)
	require.Equal(t, storedlog.Ranges{{Last: 7}, {First: 12, Last: 15}}, readLogs(t, f)[0].Durable())
	f.PutBatches(0, 8, 2, nil)
	require.Equal(t, storedlog.Ranges{{Last: 15}}, readLogs(t, f)[0].Durable())
}

func readLogs(t *testing.T, f *catalogtest.Fixture) []Log {
	t.Helper()
	c := New(catalogtest.Cluster, f.Quorum(), func(Partition) bool { return true })
	require.NoError(t, c.Read(t.Context()))
	return c.Logs()
}

func TestWalk(t *testing.T) {
	f := catalogtest.New(t)
	for _, dir := range []string{
		"1/0000000007/20261201T1200", "2/0000000007/20261201T1200",
		"1/0000000007/foreign", "1/7/20261201T1200", "1/epochs", "01/0000000007/20261201T1200", "doctor",
	} {
		f.Put(0, "c/"+dir+"/object", nil)
	}
	var visited []string
	require.NoError(t, Walk(t.Context(), f.Buckets[0], Root("c", nil), func(dir Dir) error {
		if visited = append(visited, dir.Path); dir.Broker == 2 {
			return fs.SkipDir
		}
		return nil
	}))
	require.Equal(t, []string{"c", "c/1", "c/1/0000000007", "c/1/0000000007/20261201T1200", "c/2"}, visited)
}

// A torn frame ends an object of a zonal bucket, because nobody has acknowledged it. In the archive, it is a loss.
func TestTornFrame(t *testing.T) {
	f := catalogtest.New(t)
	var whole []byte
	capture := func(_ int, object []byte) []byte {
		whole = object
		return nil
	}
	f.PutBatches(0, 0, 1, capture)
	content := slices.Concat(whole, whole[:len(whole)-1])
	for zone := range f.Buckets {
		f.Put(zone, "torn", content)
	}
	for isArchived, want := range map[bool][]error{false: {nil}, true: {nil, backends.ErrChecksum}} {
		object := backends.Object{Name: "torn", Size: int64(len(content)), IsArchived: isArchived}
		var errs []error
		for _, err := range Frames(t.Context(), f.Quorum(), object, frame.Whole) {
			errs = append(errs, err)
		}
		require.Len(t, errs, len(want), "archived: %v", isArchived)
		for i := range want {
			require.ErrorIs(t, errs[i], want[i])
		}
	}
}

// A power loss has left only a frame's header in one bucket, and zeros in another. That must not stop the recovery of the other frames.
func TestTornAndZeroFilledReplicas(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	f.PutBatches(0, 2, 1, func(zone int, object []byte) []byte {
		return [][]byte{object[:frame.HeaderSize], make([]byte, len(object)), nil}[zone]
	})
	c := New(catalogtest.Cluster, f.Quorum(), func(Partition) bool { return true })
	require.NoError(t, c.Read(t.Context()))
	require.Len(t, c.Logs(), 1)
	require.Empty(t, c.Problems, "the frame was never acknowledged")
}

// Two partitions have different records with the same offsets and the same length.
func TestFetchMovedOfOnePartition(t *testing.T) {
	f := catalogtest.New(t)
	batches := [][]byte{segmenttest.Batch(0, 1, 0, 4), segmenttest.Batch(0, 1, 0, 5)}
	f.PutFrame(nil, f.Section(0, batches[0], 0, 0), f.Section(1, batches[1], 0, 0))
	for partition, want := range batches {
		got, err := fetchMoved(t, NewFetcher(catalogtest.Cluster, f.Quorum()), int32(partition), storedlog.Range{}, len(want))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
