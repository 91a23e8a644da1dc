package frame

import (
	"bytes"
	"math"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

func TestDecodeDetectsEveryFlip(t *testing.T) {
	for i, b := range bitFlips(sampleFrame(t).Bytes) {
		_, err := Decode(b)
		require.False(t, requireCorrupt(t, err).Truncated, "byte %d", i)
		require.ErrorIs(t, err, backends.ErrChecksum)
	}
}

func TestDecodeDetectsEveryLength(t *testing.T) {
	b := sampleFrame(t).Bytes
	for n := range b {
		_, err := Decode(b[:n])
		require.True(t, requireCorrupt(t, err).Truncated, err)
		require.EqualValues(t, n, requireCorrupt(t, err).Offset)
	}
	_, err := Decode(append(b, 0))
	require.False(t, requireCorrupt(t, err).Truncated)
	require.EqualValues(t, len(b), requireCorrupt(t, err).Offset)
}

func TestDecodeIndexNeedsNoData(t *testing.T) {
	want := sampleFrame(t)
	f, err := DecodeIndex(want.Bytes[:want.Header.IndexEnd()])
	require.NoError(t, err)
	requireSame(t, withoutBytes(want), f)
}

// Relayed entries are the smallest valid ones.
func TestDecodeRelayed(t *testing.T) {
	want := encode(t, relayedSection([]byte("batches")))
	requireSame(t, want, decode(t, want.Bytes))
}

func TestDecodeNewerVersion(t *testing.T) {
	for _, i := range []int{4, 5, 6, 7, 24, 25, 26, 27} { // version, flags, reserved
		b := sampleFrame(t).Bytes
		b[i]++
		_, err := Decode(resealHeader(b))
		require.ErrorIs(t, err, ErrVersion, "byte %d", i)
		require.NotErrorIs(t, err, backends.ErrChecksum, "byte %d", i)
	}
}

// A newer writer of the same version may add fields to the index.
func TestDecodeIgnoresUnknownFields(t *testing.T) {
	f := sampleFrame(t)
	unknown := protowire.AppendVarint(protowire.AppendTag(nil, 1000, protowire.VarintType), 1)
	f.Index.ProtoReflect().SetUnknown(unknown)
	f.Index.Entries[1].ProtoReflect().SetUnknown(unknown)
	assignPositions(f.Index, HeaderSize+int64(proto.Size(f.Index)))
	index, err := proto.Marshal(f.Index)
	require.NoError(t, err)
	require.Equal(t, "some records", string(decode(t, seal(index, f.Bytes[f.Header.IndexEnd():])).Entry(1)))
}

// These frames have correct checksums.
func TestDecodeRejectsInvalidIndex(t *testing.T) {
	for name, change := range map[string]func(index *framev1.FrameIndex){
		"no entries":           func(x *framev1.FrameIndex) { x.Entries = nil },
		"an entry less":        func(x *framev1.FrameIndex) { x.Entries = x.Entries[:1] },
		"an entry twice":       func(x *framev1.FrameIndex) { x.Entries = append(x.Entries, x.Entries[1]) },
		"entries out of order": func(x *framev1.FrameIndex) { x.Entries[0], x.Entries[1] = x.Entries[1], x.Entries[0] },
		"a gap":                func(x *framev1.FrameIndex) { x.Entries[0].Length-- },
		"an overlap":           func(x *framev1.FrameIndex) { x.Entries[1].Position-- },
		"length that wraps":    func(x *framev1.FrameIndex) { x.Entries[1].Length = math.MaxUint32 },
		"a topic with slashes": func(x *framev1.FrameIndex) { x.Entries[0].Topic = "../x" },
		"no cluster":           func(x *framev1.FrameIndex) { x.ClusterId = "" },
		"a negative broker id": func(x *framev1.FrameIndex) { x.BrokerId = -1 },
	} {
		f := sampleFrame(t)
		change(f.Index)
		// If the index became longer or shorter, the positions are off by the difference.
		shift := uint32(proto.Size(f.Index)) - f.Header.IndexLength
		for _, e := range f.Index.Entries {
			e.Position += shift
		}
		index, err := proto.Marshal(f.Index)
		require.NoError(t, err)
		_, err = Decode(seal(index, f.Bytes[f.Header.IndexEnd():]))
		require.ErrorAs(t, err, new(*CorruptError), name)
	}
}

func TestDecodeHeaderBoundsItsLengths(t *testing.T) {
	for _, h := range []Header{
		{IndexLength: MaxIndex + 1},
		{IndexLength: 100, DataLength: MaxSize - 100 - HeaderSize + 1},
		{IndexLength: math.MaxUint32, DataLength: math.MaxUint64},
	} {
		_, err := DecodeHeader(h.append(nil))
		require.Error(t, err, h)
	}
	largest := Header{IndexLength: MaxIndex, DataLength: MaxSize - MaxIndex - HeaderSize}
	h, err := DecodeHeader(largest.append(nil))
	require.NoError(t, err)
	require.Equal(t, largest, h)
	require.EqualValues(t, MaxSize, h.Size())
}

func TestDecodeBoundsAllocations(t *testing.T) {
	repeat := func(b []byte) []byte { return bytes.Repeat(b, sim.Size(512<<10, 4<<20)/len(b)+1) }
	entry := func(lineage []byte) []byte {
		e := append(make([]byte, 0, 64+len(lineage)), lineage...)
		for _, field := range []protowire.Number{1, 4} {
			e = protowire.AppendBytes(protowire.AppendTag(e, field, protowire.BytesType), make([]byte, idSize))
		}
		e = protowire.AppendBytes(protowire.AppendTag(e, 2, protowire.BytesType), []byte("t"))
		for _, field := range []protowire.Number{15, 16} {
			e = protowire.AppendFixed32(protowire.AppendTag(e, field, protowire.Fixed32Type), 1)
		}
		return protowire.AppendBytes(protowire.AppendTag(nil, fieldEntries, protowire.BytesType), e)
	}
	relayed, err := proto.Marshal(&framev1.Entry{TopicId: make([]byte, idSize), Position: 1, Length: 1, Relayed: true})
	require.NoError(t, err)
	start := protowire.AppendTag(nil, fieldLineage, protowire.BytesType)
	for name, index := range map[string][]byte{
		"empty entries":    repeat([]byte{fieldEntries<<3 | 2, 0}),
		"shortest entries": repeat(entry(nil)),
		"shortest relayed entries": repeat(
			protowire.AppendBytes(protowire.AppendTag(nil, fieldEntries, protowire.BytesType), relayed)),
		"empty leader epochs":       entry(repeat(append(start, 0))),
		"shortest leader epochs":    entry(repeat(append(start, 4, 1<<3, 1, 2<<3, 1))),
		"one leader epoch each":     repeat(entry(append(start, 0))),
		"the same field over again": repeat([]byte{1<<3 | 2, 1, 'c'}),
	} {
		b := seal(index, []byte("data"))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Decode(b)
		runtime.ReadMemStats(&after)
		require.Error(t, err, name)
		require.LessOrEqual(t, after.TotalAlloc-before.TotalAlloc, uint64(20*len(b)), name)
	}
}

func BenchmarkDecode(b *testing.B) {
	f := encode(b, frame4MiB()...)
	b.SetBytes(f.Size())
	b.ReportAllocs()
	for b.Loop() {
		decode(b, f.Bytes)
	}
}
