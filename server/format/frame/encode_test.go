package frame

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

func TestRoundTrip(t *testing.T) {
	rnd := random(t)
	for range 300 {
		var sections []Section
		var before []*framev1.Entry
		for range 1 + rnd.IntN(20) {
			s := randomSection(rnd, 500)
			sections = append(sections, s)
			before = append(before, proto.CloneOf(s.Entry))
		}
		encoded := encode(t, sections...)
		require.EqualValues(t, len(encoded.Bytes), size(t, sections...))
		require.Equal(t, backends.Checksum(encoded.Bytes), encoded.CRC32C)
		decoded := decode(t, encoded.Bytes)
		requireSame(t, encoded, decoded)
		for i, s := range sections {
			require.Equal(t, bytes.Join(s.Chunks, nil), decoded.Entry(i))
			require.True(t, proto.Equal(before[i], s.Entry), "Encode changed the caller's entry %d", i)
			got := decoded.Index.Entries[i]
			before[i].Position = got.Position
			require.True(t, proto.Equal(before[i], got), "entry %d is %v, want %v", i, got, before[i])
		}
	}
}

// A new field of Entry must be added to newIndex, and set here or in the sample.
func TestEveryFieldIsStored(t *testing.T) {
	// It cannot be restorable, but the sample is.
	relayed := relayedSection([]byte("batches"))
	relayed.Entry.Encrypted = true
	e, r := sampleFrame(t).Index.Entries[0].ProtoReflect(), encode(t, relayed).Index.Entries[0].ProtoReflect()
	fields := e.Descriptor().Fields()
	for i := range fields.Len() {
		require.True(t, e.Has(fields.Get(i)) || r.Has(fields.Get(i)), "%s is not stored", fields.Get(i).Name())
	}
}

func TestEncodeIgnoresInputPosition(t *testing.T) {
	sections := sampleSections()
	sections[0].Entry.Position = 12345
	require.Equal(t, sampleFrame(t).Bytes, encode(t, sections...).Bytes)
}

func size(t *testing.T, sections ...Section) int64 {
	n, err := Size(sampleIdentity, sections)
	require.NoError(t, err)
	return n
}

func TestSizeIsAdditive(t *testing.T) {
	rnd, sum := random(t), size(t)
	var sections []Section
	for range 50 {
		s := randomSection(rnd, 1000)
		sum, sections = sum+size(t, s)-size(t), append(sections, s)
		require.Equal(t, sum, size(t, sections...))
	}
}

func TestEncodeAllocatesTheFrameOnce(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var many []Section
	for range 1000 {
		many = append(many, randomSection(rnd, 100))
	}
	// Allocations: the bytes, their head, the frame, the index, its entries, the pointers to them, and the list of
	// parts.
	for _, n := range []int{1, 1000} {
		var f *Frame
		require.LessOrEqual(t, testing.AllocsPerRun(10, func() { f, _ = Encode(sampleIdentity, many[:n]) }), 7.0, n)
		require.Equal(t, len(f.Bytes), cap(f.Bytes))
	}
}

func TestEncodeRejectsInvalidInput(t *testing.T) {
	for _, c := range []struct {
		field  string
		change func(id *Identity, s []Section)
	}{
		{"cluster id", func(id *Identity, _ []Section) { id.ClusterID = "a/b" }},
		{"broker id", func(id *Identity, _ []Section) { id.BrokerID = -1 }},
		{"partition", func(_ *Identity, s []Section) { s[1].Entry.Partition = -1 }},
		{"length", func(_ *Identity, s []Section) { s[0].Chunks = s[0].Chunks[:1] }},
		{"length", func(_ *Identity, s []Section) { s[0].Chunks = append(s[0].Chunks, []byte{0}) }},
	} {
		id, sections := sampleIdentity, sampleSections()
		c.change(&id, sections)
		_, err := Encode(id, sections)
		requireInvalid(t, err, c.field)
	}
	_, err := Encode(sampleIdentity, nil)
	requireInvalid(t, err, "number of sections")
}

func TestChecksumDetectsMemoryCorruption(t *testing.T) {
	sections := sampleSections()
	sections[0].Chunks[1][0] ^= 1 // after their checksum was verified
	f := encode(t, sections...)
	require.NotEqual(t, backends.Checksum(f.Bytes), f.CRC32C, "no store would detect the corruption")
}

func TestEncodeRejectsOversizedFrame(t *testing.T) {
	half := sampleSections()[0]
	half.Entry.Length, half.Chunks = 1<<30, slices.Repeat([][]byte{make([]byte, 1<<20)}, 1<<10)
	_, err := Encode(sampleIdentity, []Section{half, half})
	require.ErrorIs(t, err, ErrTooLarge, "a frame of 2 GiB")
	longest := sampleSections()[0]
	longest.Entry.Topic = strings.Repeat("t", MaxIndex) // which Size accepts
	_, err = Size(sampleIdentity, []Section{longest})
	require.ErrorIs(t, err, ErrTooLarge, "an index of more than 64 MiB")
}

// frame4MiB returns the sections of a frame of 4 MiB with 1000 entries, like that of a busy broker.
func frame4MiB() []Section {
	rnd := rand.New(rand.NewPCG(1, 2))
	sections := make([]Section, 1000)
	for i := range sections {
		e := randomSection(rnd, 1).Entry
		e.Length, e.Crc32C = 0, 0
		sections[i] = section(e, randomBytes(rnd, 4<<20/len(sections)))
	}
	return sections
}

func BenchmarkEncode(b *testing.B) {
	sections := frame4MiB()
	b.SetBytes(encode(b, sections...).Size())
	b.ReportAllocs()
	for b.Loop() {
		encode(b, sections...)
	}
}
