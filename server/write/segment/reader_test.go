package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/write/segment/segmenttest"
)

const epoch = 4

// section returns three batches, with offsets 100 to 106, and their entry.
func section() ([]byte, *framev1.Entry) {
	b := bytes.Join([][]byte{segmenttest.Batch(100, 3, epoch, 70), segmenttest.Batch(103, 1, epoch, 90),
		segmenttest.Batch(104, 3, epoch, 80)}, nil)
	return b, &framev1.Entry{
		Topic: "orders", Partition: 3, Restorable: true, LeaderEpoch: epoch + 1,
		Lineage: []*framev1.EpochStart{{Epoch: epoch}}, BaseOffset: 100, LastOffset: 106,
		MaxTimestampMs: 12345, Length: uint32(len(b)),
	}
}

const (
	cluster = "5L6g3nShT-eMCtK--X86sw"
	broker  = 7
)

// newLogDir creates a log directory for the broker and returns its path.
func newLogDir(t *testing.T, cluster string, broker int32) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "kafka")
	require.NoError(t, segmenttest.LogDir(dir, cluster, broker))
	return dir
}

// segment writes a segment file for the partition that section uses, and returns its path.
func segment(t *testing.T, content ...[]byte) string {
	t.Helper()
	return segmentIn(t, newLogDir(t, cluster, broker), "orders", 3, content...)
}

func segmentIn(t *testing.T, dir, topic string, partition int32, content ...[]byte) string {
	t.Helper()
	path, err := segmenttest.Segment(dir, topic, partition, bytes.Join(content, nil))
	require.NoError(t, err)
	return path
}

// read reads a section as the daemon does for an upload.
func read(path string, position uint64, entry *framev1.Entry) ([]byte, error) {
	r := NewLogs(cluster, broker).Reader()
	defer r.Close()
	return r.Read(nil, path, position, entry)
}

func TestRead(t *testing.T) {
	want, entry := section()
	before := segmenttest.Batch(0, 100, 1, 5)
	path := segment(t, before, want, segmenttest.Batch(107, 1, epoch, 999))
	got, err := read(path, uint64(len(before)), entry)
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.EqualValues(t, 90, entry.MaxTimestampMs)
	require.Equal(t, backends.Checksum(want), entry.Crc32C)
}

// If any byte of a section is corrupt, the section is rejected.
func TestReadDetectsEveryCorruptByte(t *testing.T) {
	b, entry := section()
	path := segment(t, b)
	for i := range b {
		for _, flip := range []byte{1, 0x80} {
			wrong := bytes.Clone(b)
			wrong[i] ^= flip
			require.NoError(t, os.WriteFile(path, wrong, 0o644))
			_, err := read(path, 0, proto.CloneOf(entry))
			require.ErrorIs(t, err, ErrSource, "byte %d ^ %#x", i, flip)
		}
	}
}

func TestReadRejectsInvalidSource(t *testing.T) {
	b, _ := section()
	dir := filepath.Dir(segment(t))
	pipe := filepath.Join(dir, "pipe.log")
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	directory := filepath.Join(dir, "directory.log")
	require.NoError(t, os.Mkdir(directory, 0o700))
	whole := segment(t, b)
	for _, tc := range []struct {
		name, path string
		position   uint64
		change     func(*framev1.Entry)
		want       string
	}{
		{"relative path", "00000000000000000000.log", 0, nil, "absolute"},
		{"no segment", "/etc/passwd", 0, nil, "of a .log file"},
		{"missing", filepath.Join(dir, "none.log"), 0, nil, "no such file"},
		{"pipe", pipe, 0, nil, "not a regular file"},
		{"directory", directory, 0, nil, "not a regular file"},
		{"truncated file", segment(t, b[:len(b)-1]), 0, nil, "has only"},
		{"beyond the end", whole, 1 << 63, nil, "has only"},
		{"not at a batch", whole, 1, func(e *framev1.Entry) { e.Length-- }, "record batch at byte 0"},
		{"half a batch", whole, 0, func(e *framev1.Entry) { e.Length-- }, "declares"},
		{"half a header", whole, 0, func(e *framev1.Entry) { e.Length = recordbatch.AttributesAt - 1 }, "truncated"},
		{"older epoch", whole, 0, func(e *framev1.Entry) { e.Lineage[0].Epoch++ }, "has leader epoch 4"},
		{"before the lineage", whole, 0, func(e *framev1.Entry) { e.Lineage[0].StartOffset = 200 }, "has leader epoch 4"},
		{"earlier start", whole, 0, func(e *framev1.Entry) { e.BaseOffset-- }, "starts at offset 100, not 99"},
		{"later end", whole, 0, func(e *framev1.Entry) { e.LastOffset++ }, "end at offset 106, not 107"},
		{"overlap", segment(t, segmenttest.Batch(100, 3, epoch, 70), segmenttest.Batch(102, 5, epoch, 80)), 0,
			func(e *framev1.Entry) { e.Length = uint32(2 * len(segmenttest.Batch(0, 1, 0, 0))) },
			"starts at offset 102, not 103"},
		{"not restorable", whole, 0, func(e *framev1.Entry) { e.Restorable = false }, "does not describe"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, entry := section()
			if tc.change != nil {
				tc.change(entry)
			}
			_, err := read(tc.path, tc.position, entry)
			require.ErrorIs(t, err, ErrSource)
			require.ErrorContains(t, err, tc.want)
		})
	}
}

// Only files of the entry's partition, in log directories of the broker, are read.
func TestReadIsConfinedToLogDirs(t *testing.T) {
	b, entry := section()
	right := newLogDir(t, cluster, broker)
	segmentIn(t, right, "orders", 3, b)
	elsewhere := filepath.Join(newLogDir(t, "another", broker), "orders-3")
	linked := newLogDir(t, cluster, broker)
	require.NoError(t, os.Symlink(elsewhere, filepath.Join(linked, "orders-3")))
	linkedFile := newLogDir(t, cluster, broker)
	other := segmentIn(t, newLogDir(t, "another", broker), "orders", 3, b)
	require.NoError(t, os.Mkdir(filepath.Join(linkedFile, "orders-3"), 0o755))
	require.NoError(t, os.Symlink(other, filepath.Join(linkedFile, "orders-3", "0.log")))
	plain := filepath.Join(t.TempDir(), "kafka")
	for _, tc := range []struct{ name, path, want string }{
		{"another cluster", other, `names broker "7" of cluster "another"`},
		{"another broker", segmentIn(t, newLogDir(t, cluster, 8), "orders", 3, b), `names broker "8"`},
		{"no log directory", segmentIn(t, plain, "orders", 3, b), "meta.properties"},
		{"another partition", segmentIn(t, right, "orders", 4, b), "the partition's directory is orders-3"},
		{"another topic", segmentIn(t, right, "order", 3, b), "the partition's directory is orders-3"},
		{"the log directory itself", filepath.Join(right, "0.log"), "the partition's directory is orders-3"},
		{"a linked partition", filepath.Join(linked, "orders-3", "00000000000000000000.log"), "escapes"},
		{"a linked file", filepath.Join(linkedFile, "orders-3", "0.log"), "escapes"},
		{"path traversal", right + "/orders-3/../../orders-3/0.log", "meta.properties"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, err := read(tc.path, 0, proto.CloneOf(entry))
			require.ErrorIs(t, err, ErrSource)
			require.ErrorContains(t, err, tc.want)
		})
	}
}

// A log directory that is replaced by another one at the same path is validated again.
func TestReadAfterTheDirectoryChanged(t *testing.T) {
	b, entry := section()
	logs := NewLogs(cluster, broker)
	path := segment(t, b)
	attempt := func() error {
		r := logs.Reader()
		defer r.Close()
		entry.LeaderEpoch++ // Otherwise the open file would be read.
		_, err := r.Read(nil, path, 0, proto.CloneOf(entry))
		return err
	}
	require.NoError(t, attempt())
	dir := filepath.Dir(filepath.Dir(path))
	require.NoError(t, os.Rename(dir, dir+".old"))
	other := newLogDir(t, "another", broker)
	segmentIn(t, other, "orders", 3, b)
	require.NoError(t, os.Symlink(other, dir))
	require.ErrorIs(t, attempt(), ErrSource, "the directory belongs to another cluster")
	require.NoError(t, os.Remove(dir))
	require.NoError(t, os.Symlink(dir+".old", dir)) // Log directories are often symlinks.
	require.NoError(t, attempt())
}

// An open file is used only for the same topic and leader epoch, while it has the section, and for a few seconds.
func TestOpenFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, entry := section()
		path := segment(t, b)
		r := NewLogs(cluster, broker).Reader()
		defer r.Close()
		attempt := func(position int, topicID byte, leaderEpoch int32) error {
			e := proto.CloneOf(entry)
			e.TopicId, e.LeaderEpoch = []byte{topicID}, leaderEpoch
			_, err := r.Read(nil, path, uint64(position), e)
			return err
		}
		require.NoError(t, attempt(0, 1, 9))
		require.NoError(t, os.Remove(path))
		require.NoError(t, attempt(0, 1, 9))
		require.ErrorIs(t, attempt(0, 2, 9), ErrSource, "a new topic with the same name")
		require.ErrorIs(t, attempt(0, 1, 10), ErrSource, "the log may have been truncated")

		require.NoError(t, os.WriteFile(path, append([]byte{0}, b...), 0o644))
		require.NoError(t, attempt(1, 1, 9), "the segment has been replaced")
		require.NoError(t, os.Remove(path))
		time.Sleep(openFileTTL)
		synctest.Wait()
		require.ErrorIs(t, attempt(1, 1, 9), ErrSource)
	})
}

// The check's result and checksum do not depend on how the input is split, for both valid and corrupt input.
func TestCheckIsIndependentOfChunking(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		b, entry := section()
		if seed%2 == 1 {
			b[r.IntN(len(b))] ^= 1 << r.IntN(8)
		}
		entry.Restorable = seed%5 > 0
		whole := NewCheck(proto.CloneOf(entry))
		whole.Add(b)
		_, want := whole.Finish()
		c := NewCheck(entry)
		for rest := b; len(rest) > 0; {
			n := 1 + r.IntN(min(len(rest), 50))
			c.Add(rest[:n])
			rest = rest[n:]
		}
		crc, err := c.Finish()
		require.Equal(t, backends.Checksum(b), crc, "seed %d", seed)
		require.Equal(t, fmt.Sprint(want), fmt.Sprint(err), "seed %d", seed)
	}
}

// A compacted topic has offset gaps between its batches.
func TestCheckAcceptsOffsetGaps(t *testing.T) {
	b := slices.Concat(segmenttest.Batch(100, 1, epoch, 70), segmenttest.Batch(104, 3, epoch, 80))
	_, entry := section()
	entry.Length = uint32(len(b))
	_, err := read(segment(t, b), 0, entry)
	require.NoError(t, err)
}

// FuzzCheck looks for bytes that the check accepts although they are not consecutive batches up to the last offset.
func FuzzCheck(f *testing.F) {
	f.Fuzz(func(t *testing.T, b []byte, seal bool) {
		_, entry := section()
		if seal && len(b) >= recordbatch.HeaderSize { // Make the first batch's length and CRC valid.
			binary.BigEndian.PutUint32(b[recordbatch.LengthAt:], uint32(len(b)-recordbatch.LogOverhead))
			binary.BigEndian.PutUint32(b[recordbatch.CRCAt:], backends.Checksum(b[recordbatch.AttributesAt:]))
		}
		entry.Length = uint32(len(b))
		if err := check(b, entry); err != nil {
			return
		}
		next := entry.BaseOffset
		for rest := b; len(rest) > 0; {
			var batch kmsg.RecordBatch
			size := recordbatch.LogOverhead + int(int32(binary.BigEndian.Uint32(rest[recordbatch.LengthAt:])))
			require.NoError(t, batch.ReadFrom(rest[:size]))
			require.GreaterOrEqual(t, batch.FirstOffset, next)
			require.EqualValues(t, epoch, batch.PartitionLeaderEpoch)
			next = batch.FirstOffset + int64(batch.LastOffsetDelta) + 1
			rest = rest[size:]
		}
		require.Equal(t, entry.LastOffset+1, next)
	})
}
