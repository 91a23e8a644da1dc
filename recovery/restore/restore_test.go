package restore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/recovery/logreader"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

var batch = catalogtest.Batch

// fixture is a set of buckets, and broker 1 with one empty log directory.
type fixture struct {
	*catalogtest.Fixture
	t      testing.TB
	broker Broker
	dir    string
	// corrupt is the number of corrupt objects that the catalog must report.
	corrupt int
}

func newFixture(t testing.TB) *fixture {
	dir := t.TempDir()
	return &fixture{Fixture: catalogtest.New(t), t: t, dir: dir, broker: Broker{Cluster: catalogtest.Cluster, ID: 1, Dirs: []string{dir}}}
}

// logs returns the broker's stored logs, with their directories.
func (f *fixture) logs() []Log {
	f.t.Helper()
	c := catalog.New(catalogtest.Cluster, f.Quorum(), func(catalog.Partition) bool { return true })
	require.NoError(f.t, c.Read(f.t.Context()))
	require.Len(f.t, c.Problems, f.corrupt)
	for _, p := range c.Problems {
		require.Contains(f.t, p.Error, "corrupt")
	}
	var logs []Log
	for _, l := range c.Logs() {
		logs = append(logs, Log{Log: l})
	}
	f.broker.AssignDirs(logs)
	return logs
}

// putPin stores a pin of orders-0.
func (f *fixture) putPin(pin *framev1.Pin) {
	pin.TopicId = catalogtest.TopicID[:]
	for zone := range f.Buckets {
		f.Put(zone, "c/pins/1-0", catalog.MarshalChecksummed(&framev1.PinSet{Partitions: []*framev1.Pin{pin}}))
	}
}

// restore restores the broker, which must have one log.
func (f *fixture) restore() Result {
	f.t.Helper()
	require.NoError(f.t, f.broker.Check())
	written, err := f.broker.Restore(f.t.Context(), NewWriter(f.Quorum()), f.logs())
	require.NoError(f.t, err)
	require.Len(f.t, written, 1)
	require.NoError(f.t, f.broker.Commit())
	return written[0]
}

// export writes logs without resuming.
func (f *fixture) export(logs []Log) []Result {
	f.t.Helper()
	written, err := NewWriter(f.Quorum()).Write(f.t.Context(), logs)
	require.NoError(f.t, err)
	require.Len(f.t, written, len(logs))
	return written
}

func (f *fixture) root() *os.Root {
	root, err := os.OpenRoot(f.dir)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = root.Close() })
	return root
}

// interrupt reverts the last step of a restore.
func (f *fixture) interrupt(dir string) {
	require.NoError(f.t, os.Rename(filepath.Join(dir, metaFile), filepath.Join(dir, markerFile)))
}

// files returns the content of all files in the log directory.
func (f *fixture) files() map[string]string {
	all := map[string]string{}
	require.NoError(f.t, filepath.WalkDir(f.dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		all[strings.TrimPrefix(path, f.dir+"/")] = string(b)
		return err
	}))
	return all
}

// requireLog checks the concatenated segment files, each of which must begin at the offset in its name.
func (f *fixture) requireLog(batches ...[]byte) {
	f.t.Helper()
	files, log := f.files(), ""
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if content := files[name]; strings.HasSuffix(name, ".log") && content != "" {
			require.Equal(f.t, fmt.Sprintf("%020d.log", content[7]), filepath.Base(name))
			log += content
		}
	}
	require.Equal(f.t, string(bytes.Join(batches, nil)), log)
}

// requireOffsets checks a result's end offset and its missing offsets.
func requireOffsets(t *testing.T, r Result, next int64, missing ...storedlog.Range) {
	t.Helper()
	var gaps []storedlog.Range
	for _, gap := range r.Missing {
		gaps = append(gaps, gap.Range)
	}
	require.Equal(t, next, r.Next)
	require.Equal(t, missing, gaps)
}

func offsets(first, last int64) storedlog.Range { return storedlog.Range{First: first, Last: last} }

func TestRestoreBroker(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 4, nil)
	f.PutBatches(0, 4, 3, nil) // Overlaps, and Kafka has truncated its last batch.
	f.Epochs = append(f.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 8})
	f.PutBatches(2, 8, 1, catalogtest.OnlyIn(0))
	f.PutBatches(2, 10, 1, catalogtest.Corrupt(0, 1))
	f.LogStart = 1
	f.PutBatches(2, 12, 2, func(zone int, o []byte) []byte { return append(o, make([]byte, 100)...) }) // Power loss.
	r := f.restore()
	requireOffsets(t, r, 16)
	require.EqualValues(t, 1, r.First)
	require.Equal(t, []catalog.Superseded{{Range: offsets(8, 9), Committed: true}}, r.Superseded)
	f.requireLog(batch(0, 0), batch(0, 2), batch(0, 4), batch(0, 6),
		batch(2, 8), batch(2, 10), batch(2, 12), batch(2, 14))
	require.Subset(t, f.files(), map[string]string{
		"orders-0/leader-epoch-checkpoint": "0\n2\n0 0\n2 8\n",
		"orders-0/partition.metadata":      "version: 0\ntopic_id: " + catalog.TopicID(catalogtest.TopicID).String(),
		"log-start-offset-checkpoint":      "0\n1\norders 0 1\n",
		"replication-offset-checkpoint":    "0\n1\norders 0 8\n", // Offset 8 is in only one bucket.
		"meta.properties":                  "version=1\ncluster.id=c\nnode.id=1\n",
	})
	require.NotContains(t, f.files(), markerFile)
}

func TestRestoreReportsGaps(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 1, nil)
	f.PutBatches(0, 2, 3, catalogtest.Corrupt(0, 1, 2))
	f.PutBatches(0, 4, 1, nil) // One of the corrupt section's batches.
	f.PutBatches(0, 10, 1, nil)
	f.PutBatches(0, 12, 1, func(_ int, o []byte) []byte { o[40]++; return o })   // The index is corrupt.
	f.PutBatches(0, 14, 1, func(_ int, o []byte) []byte { return o[:len(o)-1] }) // Torn write.
	f.PutBatches(0, 16, 1, func(int, []byte) []byte { return []byte{} })         // Unused object.
	f.Put(1, "c/1/0000000007/20261201T1200/README", []byte("not ours"))
	f.corrupt = 1
	r := f.restore()
	requireOffsets(t, r, 12, offsets(2, 3), offsets(6, 9))
	require.Regexp(t, "^c/1/.*CRC-32C", r.Missing[0].Reason)
}

func TestGapAndHighWatermark(t *testing.T) {
	for name, test := range map[string]struct {
		// highWatermarks are those of the sections with the offsets 0 to 3, 6 to 7, and 10 to 11.
		highWatermarks [3]int64
		pinned, next   int64
		missing        []storedlog.Range
	}{
		"nothing is committed":       {next: 4},
		"gap at the high watermark":  {highWatermarks: [3]int64{0, 4, 4}, next: 4},
		"committed gap":              {highWatermarks: [3]int64{0, 0, 5}, next: 4, missing: []storedlog.Range{offsets(4, 4)}},
		"second gap is uncommitted":  {highWatermarks: [3]int64{0, 6, 4}, next: 8, missing: []storedlog.Range{offsets(4, 5)}},
		"only the pin shows the gap": {pinned: 7, next: 8, missing: []storedlog.Range{offsets(4, 5)}},
		"the upload was behind": {
			highWatermarks: [3]int64{20, 0, 0}, next: 12, missing: []storedlog.Range{offsets(4, 5), offsets(8, 9), offsets(12, 19)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			for i, r := range []storedlog.Range{offsets(0, 3), offsets(6, 7), offsets(10, 11)} {
				f.HighWatermark = &test.highWatermarks[i]
				f.PutBatches(0, r.First, int(r.Len()/2), nil)
			}
			f.putPin(&framev1.Pin{HighWatermark: test.pinned})
			requireOffsets(t, Result{Verdict: f.logs()[0].Plan()}, test.next, test.missing...)
			requireOffsets(t, f.restore(), test.next, test.missing...)
		})
	}
}

// The restored broker has reused the offsets beyond a gap, and then lost its disk again.
func TestUnacknowledgedRecordsDoNotReturn(t *testing.T) {
	f := newFixture(t)
	f.HighWatermark = new(int64(2))
	f.PutBatches(0, 0, 2, nil)
	f.PutBatches(0, 6, 3, nil)
	f.Epochs = append(f.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 4})
	f.HighWatermark = new(int64(4))
	f.PutBatches(2, 4, 2, nil)
	r := f.restore()
	requireOffsets(t, r, 8)
	require.Equal(t, []catalog.Superseded{{Range: offsets(6, 11)}}, r.Superseded)
	f.requireLog(batch(0, 0), batch(0, 2), batch(2, 4), batch(2, 6))
}

// Two leaders have stored the records that a third has truncated. They were committed if either of the two says so.
func TestTruncatedRecordsOfTwoLeaders(t *testing.T) {
	for highWatermarks, isCommitted := range map[[2]int64]bool{{4, 4}: false, {8, 4}: true, {4, 8}: true} {
		f := newFixture(t)
		first := f.Epochs[0]
		f.HighWatermark = &highWatermarks[0]
		f.PutBatches(0, 0, 4, nil)
		f.Epochs = []*framev1.EpochStart{first, {Epoch: 1, StartOffset: 8}}
		f.HighWatermark = &highWatermarks[1]
		f.PutBatches(0, 4, 2, nil)
		f.Epochs = []*framev1.EpochStart{first, {Epoch: 2, StartOffset: 4}}
		f.HighWatermark = new(int64(4))
		f.PutBatches(2, 4, 2, nil)
		want := []catalog.Superseded{{Range: offsets(4, 7), LeaderEpoch: 1, Committed: isCommitted}}
		require.Equal(t, want, f.restore().Superseded, "high watermarks %v", highWatermarks)
	}
}

// Windows are indexed in any order, so the highest high watermark must count, and not the last one.
func TestHighWatermarkOfManyWindows(t *testing.T) {
	f := newFixture(t)
	f.HighWatermark = new(int64(6))
	f.PutBatches(0, 6, 1, nil)
	f.HighWatermark = new(int64(0))
	for range 200 {
		f.Opened = f.Opened.Add(time.Minute)
		f.PutBatches(0, 0, 2, nil)
	}
	requireOffsets(t, f.restore(), 8, offsets(4, 5))
}

// A new leader's log can have records that were never committed, so only a high watermark shows a loss.
func TestEpochStartIsNoEvidence(t *testing.T) {
	f := newFixture(t)
	f.Epochs = append(f.Epochs, &framev1.EpochStart{Epoch: 5, StartOffset: 1000})
	f.PutBatches(0, 0, 50, nil)
	requireOffsets(t, Result{Verdict: f.logs()[0].Plan()}, 100)
	f.putPin(&framev1.Pin{LeaderEpoch: 5, HighWatermark: 1000})
	requireOffsets(t, f.restore(), 100, offsets(100, 999))
}

// Truncated records must not reappear, even if their replacements are lost.
func TestLostSectionKeepsEpochHistory(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 2, nil)
	f.PutBatches(0, 4, 2, nil) // Truncated.
	f.Epochs = append(f.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 4})
	f.PutBatches(2, 4, 1, catalogtest.Corrupt(0, 1, 2))
	requireOffsets(t, f.restore(), 4, offsets(4, 5))
	f.requireLog(batch(0, 0), batch(0, 2))
}

// spyBucket counts reads, and can fail the next one.
type spyBucket struct {
	backends.Bucket
	reads    atomic.Int64
	failNext atomic.Bool
}

func (b *spyBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if b.reads.Add(1); b.failNext.CompareAndSwap(true, false) {
		return errors.New("timeout")
	}
	return b.Bucket.ReadAt(ctx, name, p, off)
}

// One bucket has a corrupt replica, one has none, and the one with the intact replica fails once.
func TestTransientReadErrorIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, index := range []bool{true, false} { // Corrupt either the index or the records.
			f := newFixture(t)
			f.Patience = time.Minute
			f.PutBatches(0, 0, 2, func(zone int, o []byte) []byte {
				switch {
				case zone == 1:
					return nil
				case zone == 0 && index:
					o[40]++
				case zone == 0:
					o[len(o)-1]++
				}
				return o
			})
			intact := &spyBucket{Bucket: f.Buckets[2]}
			f.Buckets[2] = intact
			intact.failNext.Store(index)
			logs := f.logs()
			intact.failNext.Store(!index)
			requireOffsets(t, f.export(logs)[0], 4)
			require.False(t, intact.failNext.Load(), "the fault was not triggered")
		}
	})
}

// The transaction coordinator does not resend a lost marker, so read_committed consumers would block forever.
func TestRestoreReportsOpenTransactions(t *testing.T) {
	f := newFixture(t)
	var log []byte
	for i, b := range []struct{ producer, attributes byte }{{1, 0x10}, {2, 0x10}, {3, 0}, {1, 0x30}, {2, 0x10}, {1, 0x30}} {
		encoded := batch(0, 2*int64(i))
		encoded[recordbatch.AttributesAt+1] = b.attributes
		binary.BigEndian.PutUint64(encoded[recordbatch.ProducerIDAt:], uint64(b.producer))
		binary.BigEndian.PutUint32(encoded[recordbatch.CRCAt:], backends.Checksum(encoded[recordbatch.AttributesAt:]))
		log = append(log, encoded...)
	}
	f.PutFrame(nil, f.Section(0, log, 0, 11))
	require.Equal(t, []int64{2}, f.restore().OpenTransactions)
}

// An empty segment preserves the log end offset.
func TestRestoreEmptyLog(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 2, nil)
	f.LogStart = 4
	f.PutBatches(0, 0, 1, nil)
	requireOffsets(t, f.restore(), 4)
	require.Subset(t, f.files(), map[string]string{"orders-0/00000000000000000004.log": ""})
	require.Contains(t, f.files(), "orders-0/"+metadataFile, "Kafka needs the topic's ID")
	require.Contains(t, f.files(), "orders-0/leader-epoch-checkpoint")
}

// Only the pin is left of a log whose records have expired. Offsets below the first required one are tiered.
func TestRestoreLogWithoutStoredRecords(t *testing.T) {
	f := newFixture(t)
	f.putPin(&framev1.Pin{LeaderEpoch: 3, LogStartOffset: 10, FirstRequiredOffset: 20, HighWatermark: 30})
	pins, err := catalog.ReadPins(t.Context(), f.Quorum(), catalogtest.Cluster)
	require.NoError(t, err)
	c := &catalog.Catalog{Pins: pins}
	l := Log{Log: c.Log(catalog.Partition{Topic: "orders", TopicID: catalogtest.TopicID}), Dir: f.dir}
	l.ExcludeTiered()
	requireOffsets(t, f.export([]Log{l})[0], 20, offsets(20, 29))
	require.Contains(t, f.files(), "orders-0/00000000000000000030.log")
}

// The last records are in no bucket. Only the pin of their leader shows that they existed.
func TestRestoreReportsALostTail(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 5, nil)
	f.putPin(&framev1.Pin{HighWatermark: 14})
	requireOffsets(t, f.restore(), 10, offsets(10, 13))
}

// A restore that fails or is killed can be run again, and continues.
func TestResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, reference := newFixture(t), newFixture(t)
		for i := range int64(30) {
			f.PutBatches(0, 2*i, 1, nil)
		}
		reference.Buckets = f.Buckets
		reference.restore()
		plan := faulty.NewPlan(1)
		for i := range f.Buckets {
			f.Buckets[i] = faulty.Wrap(f.Buckets[i], plan)
		}
		logs := f.logs()
		// Some batches are written, and then the disk is full.
		out, err := openSegments(f.root(), logs[0].partialName(), 500, newActiveFiles(1))
		require.NoError(t, err)
		for i := range int64(13) {
			require.NoError(t, NewWriter(nil).writeChunk(logreader.Chunk{Batches: batch(0, 2*i)}, out))
		}
		out.abort()
		require.NoError(t, f.broker.markUnfinished(f.root()))
		plan.Set(faulty.Faults{Fail: 1, Err: errors.New("bucket unreachable")}, faulty.Read)
		_, err = f.broker.Restore(t.Context(), NewWriter(f.Quorum()), logs)
		require.Error(t, err)
		require.NotContains(t, f.files(), metaFile, "the broker must not start")
		require.ErrorContains(t, (&Broker{Cluster: catalogtest.Cluster, ID: 2, Dirs: f.broker.Dirs}).Check(), "another broker")

		plan.Set(faulty.Faults{}, faulty.Read)
		requireOffsets(t, f.restore(), 60)
		require.Equal(t, reference.files(), f.files())
	})
}

// restoreAll restores the broker, and returns how many bytes it has written.
func (f *fixture) restoreAll() int64 {
	f.t.Helper()
	w := NewWriter(f.Quorum())
	_, err := f.broker.Restore(f.t.Context(), w, f.logs())
	require.NoError(f.t, err)
	require.NoError(f.t, f.broker.Commit())
	return w.Bytes()
}

func TestResumeKeepsAFinishedPartition(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 20, nil)
	f.restore()
	want := f.files()
	f.interrupt(f.dir)
	require.Zero(t, f.restoreAll())
	require.Equal(t, want, f.files())
}

func TestResumeKeepsFinishedSegments(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 3, nil)
	out, err := openSegments(f.root(), f.logs()[0].partialName(), 500, newActiveFiles(1))
	require.NoError(t, err)
	require.NoError(t, NewWriter(nil).writeChunk(logreader.Chunk{Batches: slices.Concat(batch(0, 0), batch(0, 2))}, out))
	require.NoError(t, out.finish())
	require.EqualValues(t, len(batch(0, 4)), f.restoreAll())
	f.requireLog(batch(0, 0), batch(0, 2), batch(0, 4))
}

// Between two runs, the old host may upload more records of a partition that the first run has finished.
func TestResumeAddsLaterRecords(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 1, nil)
	f.restore()
	f.interrupt(f.dir)
	oneRecord := segmenttest.Batch(2, 1, 0, 5)
	f.PutFrame(nil, f.Section(0, oneRecord, 2, 2))
	requireOffsets(t, f.restore(), 3)
	f.requireLog(batch(0, 0), oneRecord)
}

// The first run has written the records of two leaders. An unclean election has since replaced those of the second leader.
func TestResumeDiscardsATruncatedEpoch(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 1, nil)
	f.Epochs = []*framev1.EpochStart{{}, {Epoch: 1, StartOffset: 2}}
	f.PutBatches(1, 2, 1, nil)
	f.restore()
	f.interrupt(f.dir)
	f.Epochs = []*framev1.EpochStart{{}, {Epoch: 2, StartOffset: 4}}
	f.PutBatches(0, 2, 1, nil)
	f.restore()
	f.requireLog(batch(0, 0), batch(0, 2))
}

// Kafka does not start if two directories have the same partition.
func TestResumeKeepsAPartitionInItsDirectory(t *testing.T) {
	f := newFixture(t)
	f.broker.Dirs = append(f.broker.Dirs, t.TempDir())
	f.PutFrame(nil, f.Section(0, batch(0, 0), 0, 1))
	require.NoError(t, f.root().Mkdir(f.logs()[0].partialName(), 0o755))
	f.PutFrame(nil, f.Section(1, slices.Concat(batch(0, 0), batch(0, 2)), 0, 3)) // The larger log is assigned first.
	require.Equal(t, f.dir, f.logs()[0].Dir)
}

// Kafka creates a blank log for each partition of a failed disk, and does not start if a partition then has two logs.
func TestRestoreRemovesEveryBlankLog(t *testing.T) {
	f := newFixture(t)
	otherDisk := t.TempDir()
	f.broker.Formatted = []string{otherDisk}
	for partition := range int32(2) {
		f.PutFrame(nil, f.Section(partition, batch(0, 0), 0, 1))
		require.NoError(t, os.Mkdir(filepath.Join(otherDisk, fmt.Sprint("orders-", partition)), 0o755))
	}
	f.restoreAll()
	remaining, err := os.ReadDir(otherDisk)
	require.NoError(t, err)
	require.Empty(t, remaining)
}

// Kafka cannot load a segment whose positions or relative offsets exceed an int32.
func TestSegmentsAreBounded(t *testing.T) {
	f := newFixture(t)
	const first, far = 1 << 40, 1<<40 + math.MaxInt32
	out, err := openSegments(f.root(), "orders-0", int64(3*len(batch(0, 0))), newActiveFiles(1))
	require.NoError(t, err)
	for _, offset := range []int64{first, first + 2, first + 4, first + 6, far + 5, far + 7} {
		require.NoError(t, NewWriter(nil).writeChunk(logreader.Chunk{Batches: batch(0, offset)}, out))
	}
	require.NoError(t, out.finish())
	name := func(offset int64) string { return fmt.Sprintf("orders-0/%020d.log", offset) }
	require.ElementsMatch(t, []string{name(first), name(first + 6), name(far + 7)}, slices.Collect(maps.Keys(f.files())))
}

// Between two runs, the old host may return with a truncated log and append different records.
func TestResumeDiscardsTruncatedRecords(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 5, nil)
	f.restore()
	f.interrupt(f.dir)
	f.Epochs = append(f.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 8})
	f.PutBatches(2, 8, 1, nil)
	requireOffsets(t, f.restore(), 10)
	f.requireLog(batch(0, 0), batch(0, 2), batch(0, 4), batch(0, 6), batch(2, 8))
}

// Between two runs, a topic may be recreated, and another may be deleted.
func TestResumeDiscardsDeletedTopics(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 2, nil)
	f.restore()
	f.interrupt(f.dir)
	want := f.files()
	require.NoError(t, writeFile(f.root(), "orders-0/"+metadataFile, "version: 0\ntopic_id: other"))
	require.NoError(t, f.root().Mkdir("deleted-0"+partialSuffix, 0o755))
	f.restore()
	require.Equal(t, want["orders-0/"+metadataFile], f.files()["orders-0/"+metadataFile])
	require.NoDirExists(t, filepath.Join(f.dir, "deleted-0"+partialSuffix))
}

// Sections that were missing in an interrupted run may be available in the next.
func TestResumeFillsGaps(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 2, nil)
	f.PutBatches(0, 8, 2, nil)
	requireOffsets(t, f.restore(), 12, offsets(4, 7))
	f.interrupt(f.dir)
	f.PutBatches(0, 4, 2, nil)
	requireOffsets(t, f.restore(), 12)
}

func TestResumeRewritesDamagedSegments(t *testing.T) {
	size := len(batch(0, 0))
	for _, position := range []int{0, 8, 16, size - 1, size + 7, 2*size - 1} { // An offset, a length, a format and records.
		f := newFixture(t)
		f.PutBatches(0, 0, 2, nil)
		f.restore()
		f.interrupt(f.dir)
		path := filepath.Join(f.dir, "orders-0", "00000000000000000000.log")
		segment, err := os.ReadFile(path)
		require.NoError(t, err)
		segment[position] ^= 2
		require.NoError(t, os.WriteFile(path, segment, 0o600))
		requireOffsets(t, f.restore(), 4)
		f.requireLog(batch(0, 0), batch(0, 2))
	}
}

// A previous export may have selected different offsets.
func TestExportDoesNotResume(t *testing.T) {
	f := newFixture(t)
	f.PutBatches(0, 0, 20, nil)
	logs := f.logs()
	out, err := openSegments(f.root(), logs[0].partialName(), 500, newActiveFiles(1))
	require.NoError(t, err)
	require.NoError(t, errors.Join(NewWriter(nil).writeChunk(logreader.Chunk{Batches: batch(0, 30)}, out), out.finish()))
	requireOffsets(t, f.export(logs)[0], 40)
}

// A restore may need root for the daemon's credentials, but the broker's user must own the result.
func TestRestoreSetsFileOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	const user = 1234
	f := newFixture(t)
	f.PutBatches(0, 0, 1, nil)
	require.NoError(t, os.Chown(f.dir, user, user))
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(f.dir, link))
	f.broker.Dirs = []string{link, filepath.Join(t.TempDir(), "missing")}
	require.NoError(t, os.Chown(filepath.Dir(f.broker.Dirs[1]), user, user))
	f.restore()
	for _, dir := range []string{f.dir, f.broker.Dirs[1]} {
		require.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			require.NoError(t, err)
			require.EqualValues(t, user, info.Sys().(*syscall.Stat_t).Uid, path)
			return nil
		}))
	}
}

// The broker's user must not be able to make root overwrite a file.
func TestRestoreStaysInTheLogDirectory(t *testing.T) {
	f, outside := newFixture(t), filepath.Join(t.TempDir(), "file")
	f.PutBatches(0, 0, 1, nil)
	require.NoError(t, os.Symlink(outside, filepath.Join(f.dir, markerFile+partialSuffix)))
	_, err := f.broker.Restore(t.Context(), NewWriter(f.Quorum()), f.logs())
	require.ErrorContains(t, err, "escapes")
	require.NoFileExists(t, outside)
}

func TestRestoreLongestTopicName(t *testing.T) {
	f := newFixture(t)
	section := f.Section(99999, batch(0, 0), 0, 1)
	section.Entry.Topic = strings.Repeat("t", 249)
	f.PutFrame(nil, section)
	require.Len(t, filepath.Base(f.restore().Dir), 255)
	f.requireLog(batch(0, 0))
}

func TestCheckRequiresEmptyDirectories(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, f.broker.Check())
	require.NoError(t, os.Mkdir(filepath.Join(f.dir, "__cluster_metadata-0"), 0o755))
	require.ErrorContains(t, f.broker.Check(), "not empty")
	f.broker.Dirs = []string{filepath.Join(f.dir, "not mounted", "logs")}
	require.ErrorContains(t, f.broker.Check(), "does not exist")
}

// The process may open fewer files than there are partitions. A lost section in one log must not affect the others.
func TestWriteReadsTheBackupOnce(t *testing.T) {
	const partitions, frames = 600, 6
	limitOpenFiles(t, 300)
	f := newFixture(t)
	for i := range int64(frames) {
		var sections []frame.Section
		for p := range int32(partitions) {
			sections = append(sections, f.Section(p, batch(0, 2*i), 2*i, 2*i+1))
		}
		var mutate catalogtest.Mutation
		if i == 3 {
			mutate = catalogtest.Corrupt(0, 1, 2) // The last section.
		}
		f.PutFrame(mutate, sections...)
	}
	spy := &spyBucket{Bucket: f.Buckets[0]}
	f.Buckets[0] = spy
	logs := f.logs()
	require.Len(t, logs, partitions)
	var all []logreader.Selection
	for i := range logs {
		all = append(all, logreader.Selection{Log: &logs[i].Log, Range: logs[i].Known()})
	}
	spy.reads.Store(0)
	require.NoError(t, logreader.Read(t.Context(), f.Quorum(), all, func(int, logreader.Chunk) error { return nil }))
	readsOfOnePass := spy.reads.Swap(0)
	require.LessOrEqual(t, readsOfOnePass, int64(5*frames))
	for _, r := range f.export(logs) {
		var missing []storedlog.Range
		if r.Partition == partitions-1 {
			missing = append(missing, offsets(6, 7))
		}
		requireOffsets(t, r, 2*frames, missing...)
		require.EqualValues(t, (frames-len(missing))*len(batch(0, 0)), r.Bytes)
	}
	require.Equal(t, readsOfOnePass, spy.reads.Load())
}
