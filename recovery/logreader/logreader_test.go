package logreader

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

func readLogs(t *testing.T, f *catalogtest.Fixture) []catalog.Log {
	t.Helper()
	return readCatalog(t, f.Quorum()).Logs()
}

func readCatalog(t *testing.T, store catalog.Store) *catalog.Catalog {
	c := catalog.New(catalogtest.Cluster, store, func(catalog.Partition) bool { return true })
	require.NoError(t, c.Read(t.Context()))
	return c
}

// readOffsets returns the base offsets of a log's readable batches, and the lost chunks.
func readOffsets(t *testing.T, store catalog.Store, l catalog.Log) (offsets []int64, lost []Chunk) {
	t.Helper()
	return readRange(t, store, l, storedlog.Range{Last: 1 << 60})
}

// readRange is readOffsets for some offsets of a log.
func readRange(t *testing.T, store catalog.Store, l catalog.Log, selected storedlog.Range) (offsets []int64, lost []Chunk) {
	t.Helper()
	all := []Selection{{Log: &l, Range: selected}}
	require.NoError(t, Read(t.Context(), store, all, func(_ int, c Chunk) error {
		if c.Lost != nil {
			lost = append(lost, c)
		}
		for _, h := range recordbatch.All(c.Batches) {
			offsets = append(offsets, h.BaseOffset)
		}
		return nil
	}))
	return offsets, lost
}

// With one record in a batch, every offset is the first or the last one of a batch, and many are those of a section or a window.
func TestReadReturnsExactlyTheSelection(t *testing.T) {
	f := catalogtest.New(t)
	f.PutRecords(nil, 0, 0)
	f.PutRecords(nil, 1, 3)
	f.Opened = f.Opened.Add(time.Minute)
	f.PutRecords(nil, 4, 4)
	f.Opened = f.Opened.Add(time.Minute)
	f.PutRecords(nil, 4, 5)
	f.PutRecords(nil, 6, 6)
	all := []int64{0, 1, 2, 3, 4, 5, 6}
	for first := range all {
		for last := first; last < len(all); last++ {
			offsets, lost := readRange(t, f.Quorum(), readLogs(t, f)[0], storedlog.Range{First: int64(first), Last: int64(last)})
			require.Equal(t, all[first:last+1], offsets)
			require.Empty(t, lost)
		}
	}
}

// Offset 2 was never stored, so the reader skips two separate losses at once.
func TestReadReportsEveryLoss(t *testing.T) {
	f := catalogtest.New(t)
	f.PutRecords(nil, 0, 0)
	f.PutRecords(catalogtest.Corrupt(0, 1, 2), 1, 1)
	f.PutRecords(catalogtest.Corrupt(0, 1, 2), 3, 3)
	f.PutRecords(nil, 4, 4)
	offsets, lost := readOffsets(t, f.Quorum(), readLogs(t, f)[0])
	require.Equal(t, []int64{0, 4}, offsets)
	require.Len(t, lost, 2)
	require.Equal(t, storedlog.Range{First: 1, Last: 1}, lost[0].Range)
	require.Equal(t, storedlog.Range{First: 3, Last: 3}, lost[1].Range)
}

// Compacted sections can exceed the read-ahead.
func TestReadOversizedSection(t *testing.T) {
	f := catalogtest.New(t)
	f.PutFrame(nil, f.Section(0, segmenttest.BatchOf(make([]byte, maxReadAheadBytes), 0, 1, 0, 5), 0, 0))
	f.PutBatches(0, 1, 1, nil)
	offsets, lost := readOffsets(t, f.Quorum(), readLogs(t, f)[0])
	require.Equal(t, []int64{0, 1}, offsets)
	require.Empty(t, lost)
}

// Unrecoverable corruption must not block a partition forever.
func TestReadSkipsLostSections(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	f.PutBatches(0, 2, 2, catalogtest.Corrupt(0, 1, 2))
	f.PutBatches(0, 4, 1, nil) // Duplicates the second corrupt batch.
	f.PutBatches(0, 6, 1, nil)
	f.PutBatches(0, 8, 1, nil)
	f.PutFrame(nil, f.Section(0, segmenttest.Batch(8, 2, 0, 4), 8, 9)) // Conflicts with the previous section.
	offsets, lost := readOffsets(t, f.Quorum(), readLogs(t, f)[0])
	require.Equal(t, []int64{0, 4, 6}, offsets)
	require.Len(t, lost, 2)
	for i, first := range []int64{2, 8} {
		require.Equal(t, Chunk{Range: storedlog.Range{First: first, Last: first + 1}, Lost: lost[i].Lost}, lost[i])
		require.ErrorIs(t, lost[i].Lost, backends.ErrChecksum)
	}
}

// unreadableBucket fails all reads.
type unreadableBucket struct{ backends.Bucket }

func (unreadableBucket) ReadAt(context.Context, string, []byte, int64) error {
	return errors.New("timeout")
}

// A frame that missed the quorum is retried in another object. Without a retry, it was never acknowledged.
func TestReadUsesRetriedFrame(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	only := func(zone int, object []byte) []byte {
		if zone > 0 {
			return object[:len(object)/2]
		}
		return object
	}
	f.PutBatches(0, 2, 1, only)
	f.PutBatches(0, 2, 1, nil)
	f.PutBatches(0, 4, 1, only)
	logs := readLogs(t, f)
	f.Buckets[0] = unreadableBucket{f.Buckets[0]}
	offsets, lost := readOffsets(t, f.Quorum(), logs[0])
	require.Equal(t, []int64{0, 2}, offsets)
	require.Len(t, lost, 1)
}

// The buckets have another valid batch in the place of the uploaded one. Only the section's CRC shows that.
func TestReadRejectsASubstitutedBatch(t *testing.T) {
	f := catalogtest.New(t)
	uploaded, substitute := segmenttest.Batch(0, 1, 0, 5), segmenttest.Batch(0, 1, 0, 4)
	replace := func(_ int, object []byte) []byte { return bytes.Replace(object, uploaded, substitute, 1) }
	f.PutFrame(replace, f.Section(0, uploaded, 0, 0))
	offsets, lost := readOffsets(t, f.Quorum(), readLogs(t, f)[0])
	require.Empty(t, offsets)
	require.Len(t, lost, 1)
	require.ErrorIs(t, lost[0].Lost, backends.ErrChecksum)
}

// Frames alternate between objects of two windows, so no window has consecutive offsets.
func TestCatalogSizeIsIndependentOfAppends(t *testing.T) {
	f := catalogtest.New(t)
	var want []int64
	for i := range int64(400) {
		f.Opened = catalogtest.Window.Add(time.Duration(i/100+i%2) * time.Minute)
		f.PutBatches(0, 2*i, 1, nil)
		want = append(want, 2*i)
	}
	l := readLogs(t, f)[0]
	require.Len(t, l.Sections, 1)
	require.Len(t, l.Spans(), 5)
	require.Equal(t, int64(400*len(catalogtest.Batch(0, 0))), l.Bytes(storedlog.Range{Last: 799}))
	offsets, lost := readOffsets(t, f.Quorum(), l)
	require.Equal(t, want, offsets)
	require.Empty(t, lost)
}
