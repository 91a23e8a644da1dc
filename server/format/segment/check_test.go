package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/format/segment/segmenttest"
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

// check verifies a whole section, and returns its checksum.
func check(b []byte, entry *framev1.Entry) (uint32, error) {
	c := NewCheck(entry)
	c.Add(b)
	return c.Finish()
}

func TestCheck(t *testing.T) {
	b, entry := section()
	crc, err := check(b, entry)
	require.NoError(t, err)
	require.EqualValues(t, 90, entry.MaxTimestampMs)
	require.Equal(t, backends.Checksum(b), crc)
}

// If any byte of a section is corrupt, the section is rejected.
func TestCheckDetectsEveryCorruptByte(t *testing.T) {
	b, entry := section()
	for i := range b {
		for _, flip := range []byte{1, 0x80} {
			wrong := bytes.Clone(b)
			wrong[i] ^= flip
			_, err := check(wrong, proto.CloneOf(entry))
			require.Error(t, err, "byte %d ^ %#x", i, flip)
		}
	}
}

func TestCheckRejectsMismatchedEntry(t *testing.T) {
	whole, _ := section()
	overlapping := slices.Concat(segmenttest.Batch(100, 3, epoch, 70), segmenttest.Batch(102, 5, epoch, 80))
	for _, tc := range []struct {
		name   string
		bytes  []byte
		change func(*framev1.Entry)
		want   string
	}{
		{"not at a batch", whole[1:], nil, "record batch at byte 0"},
		{"half a batch", whole[:len(whole)-1], nil, "declares"},
		{"half a header", whole[:recordbatch.AttributesAt-1], nil, "truncated"},
		{"older epoch", whole, func(e *framev1.Entry) { e.Lineage[0].Epoch++ }, "has leader epoch 4"},
		{"before the lineage", whole, func(e *framev1.Entry) { e.Lineage[0].StartOffset = 200 }, "has leader epoch 4"},
		{"earlier start", whole, func(e *framev1.Entry) { e.BaseOffset-- }, "starts at offset 100, not 99"},
		{"later end", whole, func(e *framev1.Entry) { e.LastOffset++ }, "end at offset 106, not 107"},
		{"overlap", overlapping, nil, "starts at offset 102, not 103"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, entry := section()
			entry.Length = uint32(len(tc.bytes))
			if tc.change != nil {
				tc.change(entry)
			}
			_, err := check(tc.bytes, entry)
			require.ErrorContains(t, err, tc.want)
		})
	}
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
	_, err := check(b, entry)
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
		if _, err := check(b, entry); err != nil {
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
