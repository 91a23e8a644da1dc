package catalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

func TestReadCoalescing(t *testing.T) {
	section := func(object string, at int64, length uint32) storedlog.Part {
		return storedlog.Part{Section: &storedlog.Section{Object: object, Position: at, Length: length}}
	}
	logs := [][]storedlog.Part{
		{section("a", 100, 50), section("a", 400, 50), section("a", 400+maxGap+100, 10),
			section("b", 0, maxReadBytes+1), section("b", maxReadBytes+1, 1)},
		{section("a", 150, 50), section("a", 350, 50), section("c", 10, 10)},
		{section("b", maxReadBytes+2, 9), section("a", 0, 10)}, // Storage order differs from log order.
	}
	var got []string
	plan := newReadPlan(logs, func(int) bool { return false })
	for s := plan.next(); s != nil; s = plan.next() {
		read := fmt.Sprintf("%s %d-%d:", s.object, s.start, s.end)
		for _, p := range s.parts {
			read += fmt.Sprintf(" %d@%d", p.log, p.Section.Position)
		}
		got = append(got, read)
	}
	want := []string{
		"a 100-450: 0@100 0@400 1@150 1@350",
		fmt.Sprintf("a %d-%d: 0@%[1]d", 400+maxGap+100, 400+maxGap+110),
		fmt.Sprintf("b 0-%d: 0@0", maxReadBytes+1),
		fmt.Sprintf("b %d-%d: 0@%[1]d 2@%[3]d", maxReadBytes+1, maxReadBytes+11, maxReadBytes+2),
		"a 0-10: 2@0",
		"c 10-20: 1@10",
	}
	require.Equal(t, want, got)
}

// readOffsets returns the base offsets of a log's readable batches, and the lost chunks.
func readOffsets(t *testing.T, store Store, l Log) (offsets []int64, lost []Chunk) {
	t.Helper()
	return readRange(t, store, l, storedlog.Range{Last: 1 << 60})
}

// readRange is readOffsets for some offsets of a log.
func readRange(t *testing.T, store Store, l Log, selected storedlog.Range) (offsets []int64, lost []Chunk) {
	t.Helper()
	all := []Selection{{&l, selected}}
	require.NoError(t, ReadBatches(t.Context(), store, all, func(_ int, c Chunk) error {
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

// putRecords stores a section that has one batch of one record for each offset from first to last.
func putRecords(f *catalogtest.Fixture, mutate catalogtest.Mutation, first, last int64) {
	var batches []byte
	for offset := first; offset <= last; offset++ {
		batches = append(batches, segmenttest.Batch(offset, 1, 0, 5)...)
	}
	f.PutFrame(mutate, f.Section(0, batches, first, last))
}

// With one record in a batch, every offset is the first or the last one of a batch, and many are those of a section or a window.
func TestReadReturnsExactlyTheSelection(t *testing.T) {
	f := catalogtest.New(t)
	putRecords(f, nil, 0, 0)
	putRecords(f, nil, 1, 3)
	f.Opened = f.Opened.Add(time.Minute)
	putRecords(f, nil, 4, 4)
	f.Opened = f.Opened.Add(time.Minute)
	putRecords(f, nil, 4, 5)
	putRecords(f, nil, 6, 6)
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
	putRecords(f, nil, 0, 0)
	putRecords(f, catalogtest.Corrupt(0, 1, 2), 1, 1)
	putRecords(f, catalogtest.Corrupt(0, 1, 2), 3, 3)
	putRecords(f, nil, 4, 4)
	offsets, lost := readOffsets(t, f.Quorum(), readLogs(t, f)[0])
	require.Equal(t, []int64{0, 4}, offsets)
	require.Len(t, lost, 2)
	require.Equal(t, storedlog.Range{First: 1, Last: 1}, lost[0].Range)
	require.Equal(t, storedlog.Range{First: 3, Last: 3}, lost[1].Range)
}

// After a power loss, the leader has written other records from offset 4 on. Only those offsets are in doubt.
func TestReadReturnsWhatTwoVersionsHaveInCommon(t *testing.T) {
	f := catalogtest.New(t)
	for _, timestamp := range []int64{3, 4} {
		batches := slices.Concat(catalogtest.Batch(0, 0), catalogtest.Batch(0, 2), segmenttest.Batch(4, 2, 0, timestamp))
		f.PutFrame(nil, f.Section(0, batches, 0, 5))
	}
	offsets, lost := readOffsets(t, f.Quorum(), readLogs(t, f)[0])
	require.Equal(t, []int64{0, 2}, offsets)
	require.Len(t, lost, 1)
	require.Equal(t, storedlog.Range{First: 4, Last: 5}, lost[0].Range)
}

// Two of three versions agree on the offsets 2 and 3, which does not make them right. Their order is unspecified, so the test repeats.
func TestReadComparesEveryVersion(t *testing.T) {
	for timestamp := int64(10); timestamp < 30; timestamp++ {
		f := catalogtest.New(t)
		for version, second := range [][]byte{catalogtest.Batch(0, 2), catalogtest.Batch(0, 2), segmenttest.Batch(2, 2, 0, timestamp)} {
			batches := slices.Concat(catalogtest.Batch(0, 0), second, segmenttest.Batch(4, 2, 0, int64(version)))
			f.PutFrame(nil, f.Section(0, batches, 0, 5))
		}
		offsets, _ := readOffsets(t, f.Quorum(), readLogs(t, f)[0])
		require.Equal(t, []int64{0}, offsets, "timestamp %d", timestamp)
	}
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
		require.Equal(t, Chunk{storedlog.Range{First: first, Last: first + 1}, nil, lost[i].Lost}, lost[i])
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
