package recordbatch

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// FuzzAll compares the batches with kmsg's.
func FuzzAll(f *testing.F) {
	batch := (&kmsg.RecordBatch{FirstOffset: 7, Length: 52, Magic: 2, LastOffsetDelta: 4, Records: []byte("abc")}).
		AppendTo(nil)
	f.Add(slices.Concat(batch, batch, batch[:62]))
	f.Fuzz(func(t *testing.T, b []byte) {
		rest := b
		for batch, h := range All(b) {
			var want kmsg.RecordBatch
			require.NoError(t, want.ReadFrom(rest))
			require.Equal(t, Header{
				BaseOffset: want.FirstOffset, LastOffset: want.FirstOffset + int64(want.LastOffsetDelta),
				LeaderEpoch: want.PartitionLeaderEpoch, Size: HeaderSize + len(want.Records), CRC: uint32(want.CRC),
			}, h)
			require.GreaterOrEqual(t, h.LastOffset, h.BaseOffset)
			require.Equal(t, rest[:h.Size], batch)
			rest = rest[h.Size:]
		}
	})
}
