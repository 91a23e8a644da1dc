package restore

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
)

// BenchmarkRestore indexes 64 MiB in 16 partitions, reads them from in-memory buckets, and writes them to the disk.
func BenchmarkRestore(b *testing.B) {
	const partitions, frames, batchBytes = 16, 64, 64 << 10
	f := newFixture(b)
	for offset := range int64(frames) {
		sections := make([]frame.Section, partitions)
		for i := range sections {
			data := segmenttest.BatchOf(make([]byte, batchBytes-segmenttest.Overhead), offset, 1, 0, 5)
			sections[i] = f.Section(int32(i), data, offset, offset)
			sections[i].Entry.SegmentBytes = 1 << 30
		}
		f.PutFrame(nil, sections...)
	}
	b.SetBytes(partitions * frames * batchBytes)
	for b.Loop() {
		written, err := f.broker.Restore(b.Context(), NewWriter(f.Quorum()), f.logs())
		require.NoError(b, err)
		require.Len(b, written, partitions)
		b.StopTimer()
		require.NoError(b, os.RemoveAll(f.dir))
		require.NoError(b, os.Mkdir(f.dir, 0o755))
		b.StartTimer()
	}
}
