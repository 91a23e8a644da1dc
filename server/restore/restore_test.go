package restore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/catalog/catalogtest"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
)

const cluster = catalogtest.Cluster

var batch = catalogtest.Batch

func readCatalog(t *testing.T, f *catalogtest.Fixture) (*catalog.Catalog, []Log) {
	t.Helper()
	c := catalog.New(cluster, f.Quorum(), true, func(*framev1.Entry) bool { return true })
	require.NoError(t, c.Read(t.Context()))
	return c, Logs(c)
}

// restoreBroker restores broker 1 into dir.
func restoreBroker(t *testing.T, f *catalogtest.Fixture, dir string) ([]Result, []catalog.Problem, error) {
	t.Helper()
	b := Broker{Cluster: cluster, ID: 1, Dirs: []string{dir}}
	require.NoError(t, b.Check())
	c, logs := readCatalog(t, f)
	logs = b.LastLedLogs(logs)
	b.AssignDirs(logs)
	written, err := b.Restore(t.Context(), NewWriter(f.Quorum()), logs)
	return written, c.Problems, err
}

// files returns the content of all files below a directory.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		all[strings.TrimPrefix(path, dir+"/")] = string(b)
		return err
	})
	require.NoError(t, err)
	return all
}

// segmentsOf joins the segment files, which must begin at the offsets of their names.
func segmentsOf(t *testing.T, files map[string]string) (log string) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		if content := files[name]; content != "" && !strings.HasSuffix(name, fmt.Sprintf("/%020d.log", content[7])) {
			t.Errorf("%s begins at offset %d", name, content[7])
		}
		log += files[name]
	}
	return log
}

func batches(topicWith ...[]byte) string { return string(bytes.Join(topicWith, nil)) }

func TestRestoreBroker(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 4, nil)
	f.PutBatches(0, 4, 3, nil) // Overlaps, and Kafka has truncated its last batch.
	f.Epochs = append(f.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 8})
	f.PutBatches(2, 8, 1, catalogtest.OnlyIn(0))
	f.PutBatches(2, 10, 1, catalogtest.Corrupt(0, 1))
	f.LogStart = 1
	f.PutBatches(2, 12, 2, func(zone int, o []byte) []byte { return append(o, make([]byte, 100)...) }) // Power loss.
	dir := t.TempDir()
	written, problems, err := restoreBroker(t, f, dir)
	if err != nil || len(problems) > 0 || len(written) != 1 {
		t.Fatalf("%+v, %v, %v", written, problems, err)
	}
	if w := written[0]; w.First != 1 || w.Next != 16 || len(w.Missing) > 0 {
		t.Errorf("%+v", w)
	}
	got := files(t, dir)
	want := batches(batch(0, 0), batch(0, 2), batch(0, 4), batch(0, 6), batch(2, 8), batch(2, 10), batch(2, 12), batch(2, 14))
	if segmentsOf(t, got) != want {
		t.Errorf("restored log differs: %q", got)
	}
	for name, want := range map[string]string{
		"orders-0/leader-epoch-checkpoint": "0\n2\n0 0\n2 8\n",
		"orders-0/partition.metadata":      "version: 0\ntopic_id: " + catalog.TopicID(catalogtest.TopicID).String(),
		"log-start-offset-checkpoint":      "0\n1\norders 0 1\n",
		"replication-offset-checkpoint":    "0\n1\norders 0 16\n",
		"meta.properties":                  "version=1\ncluster.id=c\nnode.id=1\n",
	} {
		if got[name] != want {
			t.Errorf("%s has %q, want %q", name, got[name], want)
		}
	}
	if len(got) < 6 || got[markerFile] != "" {
		t.Errorf("files %v", slices.Sorted(maps.Keys(got)))
	}
}

func TestRestoreReportsGaps(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 1, nil)
	f.PutBatches(0, 2, 3, catalogtest.Corrupt(0, 1, 2))
	f.PutBatches(0, 4, 1, nil) // One of the corrupt section's batches.
	f.PutBatches(0, 10, 1, nil)
	f.PutBatches(0, 12, 1, func(_ int, o []byte) []byte { o[40]++; return o })   // The index is corrupt.
	f.PutBatches(0, 14, 1, func(_ int, o []byte) []byte { return o[:len(o)-1] }) // Torn write.
	f.PutBatches(0, 16, 1, func(int, []byte) []byte { return []byte{} })         // Unused object.
	f.Put(1, "c/1/0000000007/20261201T1200/README", []byte("not ours"))
	written, problems, err := restoreBroker(t, f, t.TempDir())
	if err != nil || len(written) != 1 || len(problems) != 1 || !strings.Contains(problems[0].Error, "corrupt") {
		t.Fatalf("%+v, %v, %v", written, problems, err)
	}
	reasons := ""
	for _, m := range written[0].Missing {
		reasons += fmt.Sprintf("%d-%d %s\n", m.First, m.Last, m.Reason)
	}
	if strings.Count(reasons, "\n") != 2 || !strings.Contains(reasons, "2-3 c/1/") || !strings.Contains(reasons, "6-9 ") ||
		!strings.Contains(reasons, "CRC-32C") {
		t.Errorf("missing:\n%s", reasons)
	}
}

// Truncated records must not reappear, even if their replacements are lost.
func TestLostSectionKeepsEpochHistory(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 2, nil)
	f.PutBatches(0, 4, 2, nil) // Truncated.
	f.Epochs = append(f.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 4})
	f.PutBatches(2, 4, 1, catalogtest.Corrupt(0, 1, 2))
	dir := t.TempDir()
	written, _, err := restoreBroker(t, f, dir)
	if err != nil || len(written) != 1 || len(written[0].Missing) != 1 {
		t.Fatalf("%+v, %v", written, err)
	}
	if got := segmentsOf(t, files(t, dir)); got != batches(batch(0, 0), batch(0, 2)) {
		t.Errorf("%q", got)
	}
}

// One bucket has a corrupt replica, one has none, and the one with the intact replica fails once.
func TestTransientReadErrorIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, index := range []bool{true, false} { // Corrupt either the index or the records.
			f := catalogtest.New(t)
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
			slow := &failOnce{Bucket: f.Buckets[2]}
			f.Buckets[2] = slow
			slow.fail.Store(index)
			c, logs := readCatalog(t, f)
			if len(logs) != 1 || len(c.Problems) > 0 {
				t.Fatalf("%+v, %+v", logs, c.Problems)
			}
			slow.fail.Store(!index)
			logs[0].Dir = t.TempDir()
			written, err := NewWriter(f.Quorum()).Write(t.Context(), logs)
			if err != nil || written[0].Next != 4 || len(written[0].Missing) > 0 {
				t.Errorf("%+v, %v", written, err)
			}
			if slow.fail.Load() {
				t.Error("the fault was not triggered")
			}
		}
	})
}

// failOnce fails the next read.
type failOnce struct {
	backends.Bucket
	fail atomic.Bool
}

func (b *failOnce) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if b.fail.CompareAndSwap(true, false) {
		return errors.New("timeout")
	}
	return b.Bucket.ReadAt(ctx, name, p, off)
}

// The transaction coordinator does not resend a lost marker, so read_committed consumers would block forever.
func TestRestoreReportsOpenTransactions(t *testing.T) {
	f := catalogtest.New(t)
	var log []byte
	for i, b := range []struct{ producer, attributes byte }{{1, 0x10}, {2, 0x10}, {3, 0}, {1, 0x30}, {2, 0x10}, {1, 0x30}} {
		encoded := batch(0, 2*int64(i))
		encoded[recordbatch.AttributesAt+1] = b.attributes
		binary.BigEndian.PutUint64(encoded[recordbatch.ProducerIDAt:], uint64(b.producer))
		binary.BigEndian.PutUint32(encoded[recordbatch.CRCAt:], backends.Checksum(encoded[recordbatch.AttributesAt:]))
		log = append(log, encoded...)
	}
	f.PutFrame(nil, f.Section(0, log, 0, 11))
	written, _, err := restoreBroker(t, f, t.TempDir())
	if err != nil || len(written) != 1 || !slices.Equal(written[0].OpenTransactions, []int64{2}) {
		t.Errorf("%+v, %v", written, err)
	}
}

func TestRestoreEmptyLog(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 2, nil)
	f.LogStart = 4
	f.PutBatches(0, 0, 1, nil)
	dir := t.TempDir()
	if _, _, err := restoreBroker(t, f, dir); err != nil {
		t.Fatal(err)
	}
	// An empty segment preserves the log end offset.
	if content, ok := files(t, dir)["orders-0/00000000000000000004.log"]; !ok || content != "" {
		t.Errorf("%q, %t", content, ok)
	}
}

// A restore that fails or is killed can be run again, and continues.
func TestResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := catalogtest.New(t)
		for i := range int64(30) {
			f.PutBatches(0, 2*i, 1, nil)
		}
		reference, dir := t.TempDir(), t.TempDir()
		if _, _, err := restoreBroker(t, f, reference); err != nil {
			t.Fatal(err)
		}
		plan := faulty.NewPlan(1)
		for i := range f.Buckets {
			f.Buckets[i] = faulty.Wrap(f.Buckets[i], plan)
		}
		b := Broker{Cluster: cluster, ID: 1, Dirs: []string{dir}}
		_, logs := readCatalog(t, f)
		b.AssignDirs(logs)
		// Some sections are written, and then the disk is full.
		out, err := openSegments(logs[0].Path()+partialSuffix, 500)
		require.NoError(t, err)
		for i := range int64(13) {
			require.NoError(t, NewWriter(nil).writeChunk(catalog.Chunk{Batches: batch(0, 2*i)}, out))
		}
		out.abort()
		require.NoError(t, writeFile(filepath.Join(dir, markerFile), b.properties()))
		broken := errors.New("bucket unreachable")
		plan.Set(faulty.Faults{Fail: 1, Err: broken}, faulty.Read)
		if _, restoreErr := b.Restore(t.Context(), NewWriter(f.Quorum()), logs); restoreErr == nil || files(t, dir)["meta.properties"] != "" {
			t.Errorf("%v; the broker must not start", restoreErr)
		}
		if checkErr := (&Broker{Cluster: cluster, ID: 2, Dirs: []string{dir}}).Check(); checkErr == nil {
			t.Error("Check accepted another broker's unfinished restore")
		}
		plan.Set(faulty.Faults{}, faulty.Read)
		written, _, err := restoreBroker(t, f, dir)
		if err != nil || written[0].Next != 60 || len(written[0].Missing) > 0 {
			t.Errorf("%+v, %v", written, err)
		}
		if got, want := files(t, dir), files(t, reference); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
		}
	})
}

// Between two runs, the old host may return with a truncated log and append different records.
func TestResumeDiscardsTruncatedRecords(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 5, nil)
	dir := t.TempDir()
	if _, _, err := restoreBroker(t, f, dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, metaFile), filepath.Join(dir, markerFile)); err != nil { // Interrupted.
		t.Fatal(err)
	}
	f.Epochs = append(f.Epochs, &framev1.EpochStart{Epoch: 2, StartOffset: 8})
	f.PutBatches(2, 8, 1, nil)
	written, _, err := restoreBroker(t, f, dir)
	if err != nil || written[0].Next != 10 {
		t.Fatalf("%+v, %v", written, err)
	}
	want := batches(batch(0, 0), batch(0, 2), batch(0, 4), batch(0, 6), batch(2, 8))
	if got := segmentsOf(t, files(t, dir)); got != want {
		t.Errorf("log contains truncated records: %q", got)
	}
}

// A run may end when some directories are finished, and others are not.
func TestResumeWithFinishedDirectory(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 2, nil)
	b := Broker{Cluster: cluster, ID: 1, Dirs: []string{t.TempDir(), t.TempDir()}}
	restore := func() error {
		if err := b.Check(); err != nil {
			return err
		}
		_, logs := readCatalog(t, f)
		b.AssignDirs(logs)
		_, err := b.Restore(t.Context(), NewWriter(f.Quorum()), logs)
		return err
	}
	require.NoError(t, errors.Join(restore(), os.Rename(filepath.Join(b.Dirs[1], metaFile),
		filepath.Join(b.Dirs[1], markerFile))))
	want := files(t, b.Dirs[0])
	require.NoError(t, restore())
	if got := files(t, b.Dirs[0]); !maps.Equal(got, want) || !hasFile(b.Dirs[1], metaFile) || hasFile(b.Dirs[1], markerFile) {
		t.Errorf("got %v", got)
	}
	if err := restore(); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("Check accepted a finished restore: %v", err)
	}
}

// Sections that were missing in an interrupted run may be available in the next.
func TestResumeFillsGaps(t *testing.T) {
	f, dir := catalogtest.New(t), t.TempDir()
	f.PutBatches(0, 0, 2, nil)
	f.PutBatches(0, 8, 2, nil)
	if written, _, err := restoreBroker(t, f, dir); err != nil || len(written[0].Missing) != 1 {
		t.Fatalf("%+v, %v", written, err)
	}
	f.PutBatches(0, 4, 2, nil)
	if err := os.Rename(filepath.Join(dir, metaFile), filepath.Join(dir, markerFile)); err != nil { // Interrupted.
		t.Fatal(err)
	}
	if written, _, err := restoreBroker(t, f, dir); err != nil || len(written[0].Missing) > 0 || written[0].Next != 12 {
		t.Errorf("%+v, %v", written, err)
	}
}

// A previous export may have selected different offsets.
func TestExportDoesNotResume(t *testing.T) {
	f := catalogtest.New(t)
	f.PutBatches(0, 0, 20, nil)
	_, logs := readCatalog(t, f)
	logs[0].Dir = t.TempDir()
	out, err := openSegments(logs[0].Path()+partialSuffix, 500)
	if err == nil {
		err = errors.Join(out.append(batch(0, 30),
			recordbatch.Header{BaseOffset: 30, LastOffset: 31, Size: len(batch(0, 30))}), out.finish())
	}
	require.NoError(t, err)
	written, err := NewWriter(f.Quorum()).Write(t.Context(), logs)
	if err != nil || written[0].Next != 40 || len(written[0].Missing) > 0 {
		t.Errorf("%+v, %v", written, err)
	}
}

// A restore may need root for the daemon's credentials, but the broker's user must own the result.
func TestRestoreSetsFileOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root")
	}
	f, dir := catalogtest.New(t), t.TempDir()
	f.PutBatches(0, 0, 1, nil)
	const user = 1234
	require.NoError(t, os.Chown(dir, user, user))
	if _, _, err := restoreBroker(t, f, dir); err != nil {
		t.Fatal(err)
	}
	err := filepath.WalkDir(dir, func(path string, f fs.DirEntry, _ error) error {
		info, err := f.Info()
		if err == nil && info.Sys().(*syscall.Stat_t).Uid != user {
			t.Errorf("%s has the wrong owner", path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestCheckRequiresEmptyDirectories(t *testing.T) {
	dir := t.TempDir()
	b := Broker{Cluster: cluster, ID: 1, Dirs: []string{dir}}
	if err := b.Check(); err != nil {
		t.Error(err)
	}
	require.NoError(t, os.Mkdir(filepath.Join(dir, "__cluster_metadata-0"), 0o755))
	if err := b.Check(); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("%v", err)
	}
	b.Dirs = []string{filepath.Join(dir, "none")}
	if err := b.Check(); err == nil || !strings.Contains(err.Error(), "does not exist") {
		t.Errorf("%v", err)
	}
}

// A lost section in one log must not affect the others.
func TestWriteCoalescesReadsAcrossLogs(t *testing.T) {
	const partitions, frames = groupSize + 5, 6
	f := catalogtest.New(t)
	for i := range int64(frames) {
		var sections []frame.Section
		for p := range int32(partitions) {
			sections = append(sections, f.Section(p, batch(0, 2*i), 2*i, 2*i+1))
		}
		change := func(_ int, object []byte) []byte { return object }
		if i == 3 {
			change = catalogtest.Corrupt(0, 1, 2) // The last section.
		}
		f.PutFrame(change, sections...)
	}
	reads := &countingBucket{Bucket: f.Buckets[0]}
	f.Buckets[0] = reads
	_, logs := readCatalog(t, f)
	dir := t.TempDir()
	for i := range logs {
		logs[i].Dir = dir
	}
	reads.Store(0)
	written, err := NewWriter(f.Quorum()).Write(t.Context(), logs)
	if err != nil || len(written) != partitions {
		t.Fatal(len(written), err)
	}
	for _, w := range written {
		missing := 0
		if w.Partition == partitions-1 {
			missing = 1
		}
		if w.Next != 2*frames || len(w.Missing) != missing || w.Bytes != int64((frames-missing)*len(batch(0, 0))) {
			t.Errorf("%+v", w)
		}
	}
	if n := reads.Load(); n > 10*frames { // Each group reads indexes and data.
		t.Errorf("%d reads of %d frames", n, frames)
	}
}

type countingBucket struct {
	backends.Bucket
	atomic.Int64
}

func (b *countingBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	b.Add(1)
	return b.Bucket.ReadAt(ctx, name, p, off)
}
