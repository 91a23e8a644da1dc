package frame

import (
	"bytes"
	"errors"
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
		encoded, err := Encode(sampleIdentity, sections)
		require.NoError(t, err)
		if size, sizeErr := Size(sampleIdentity, sections); size != int64(len(encoded.Bytes)) || sizeErr != nil {
			t.Fatalf("Size = %d, %v, but the frame has %d bytes", size, sizeErr, len(encoded.Bytes))
		}
		if encoded.CRC32C != backends.Checksum(encoded.Bytes) {
			t.Fatalf("CRC32C %08x, want %08x", encoded.CRC32C, backends.Checksum(encoded.Bytes))
		}
		decoded, err := Decode(encoded.Bytes)
		require.NoError(t, err)
		checkSame(t, decoded, encoded)
		for i, s := range sections {
			if !bytes.Equal(decoded.Entry(i), joined(s)) {
				t.Fatalf("entry %d differs from its section", i)
			}
			if !proto.Equal(s.Entry, before[i]) {
				t.Fatalf("Encode changed the caller's entry %d: %v, was %v", i, s.Entry, before[i])
			}
			want := proto.CloneOf(s.Entry)
			want.Position = decoded.Index.Entries[i].Position
			if got := decoded.Index.Entries[i]; !proto.Equal(got, want) {
				t.Fatalf("entry %d is %v, want %v", i, got, want)
			}
		}
	}
}

// A new field of Entry must be added to newIndex, and set here or in the sample.
func TestEveryFieldIsStored(t *testing.T) {
	// It cannot be restorable, but the sample is.
	relayed, err := Encode(sampleIdentity, []Section{
		section(&framev1.Entry{TopicId: bytes.Repeat([]byte{1}, 16), Relayed: true, Replicated: true, Encrypted: true},
			[]byte("batches")),
	})
	require.NoError(t, err)
	e, r := sampleFrame(t).Index.Entries[0].ProtoReflect(), relayed.Index.Entries[0].ProtoReflect()
	fields := e.Descriptor().Fields()
	for i := range fields.Len() {
		if !e.Has(fields.Get(i)) && !r.Has(fields.Get(i)) {
			t.Errorf("field %s of the sample is not stored", fields.Get(i).Name())
		}
	}
}

func TestEncodeIgnoresInputPosition(t *testing.T) {
	sections := sampleSections()
	sections[0].Entry.Position = 12345
	f, err := Encode(sampleIdentity, sections)
	require.NoError(t, err)
	if !bytes.Equal(f.Bytes, sampleFrame(t).Bytes) {
		t.Error("the frame depends on the input position")
	}
}

func TestSizeIsAdditive(t *testing.T) {
	rnd := random(t)
	sum, err := Size(sampleIdentity, nil)
	require.NoError(t, err)
	overhead := sum
	var sections []Section
	for range 50 {
		s := randomSection(rnd, 1000)
		alone, err := Size(sampleIdentity, []Section{s})
		require.NoError(t, err)
		sum += alone - overhead
		sections = append(sections, s)
		if together, err := Size(sampleIdentity, sections); together != sum || err != nil {
			t.Fatalf("Size of %d sections = %d, %v, their sum is %d", len(sections), together, err, sum)
		}
	}
}

func TestEncodeAllocatesTheFrameOnce(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var many []Section
	for range 1000 {
		many = append(many, randomSection(rnd, 100))
	}
	allocations := func(sections []Section) float64 {
		return testing.AllocsPerRun(10, func() {
			f, err := Encode(sampleIdentity, sections)
			require.NoError(t, err)
			if len(f.Bytes) != cap(f.Bytes) {
				t.Fatalf("%d bytes in a buffer of %d", len(f.Bytes), cap(f.Bytes))
			}
		})
	}
	// Allocations: the bytes, their head, the frame, the index, its entries, the pointers to them, and the list of
	// parts.
	for _, n := range []int{1, 1000} {
		if got := allocations(many[:n]); got > 7 {
			t.Errorf("Encode of %d sections allocates %v times, want at most 7", n, got)
		}
	}
}

func TestEncodeRejectsInvalidInput(t *testing.T) {
	for name, c := range map[string]struct {
		change func(id *Identity, s []Section) []Section
		want   string
	}{
		"an invalid cluster ID": {func(id *Identity, s []Section) []Section {
			id.ClusterID = "a/b"
			return s
		}, "cluster id"},
		"a negative broker": {func(id *Identity, s []Section) []Section {
			id.BrokerID = -1
			return s
		}, "broker id"},
		"an invalid entry": {func(_ *Identity, s []Section) []Section {
			s[1].Entry.Partition = -1
			return s
		}, "partition"},
		"no sections": {func(_ *Identity, s []Section) []Section {
			return nil
		}, "number of sections"},
		"chunks shorter than the entry": {func(_ *Identity, s []Section) []Section {
			s[0].Chunks = s[0].Chunks[:1]
			return s
		}, "length"},
		"chunks longer than the entry": {func(_ *Identity, s []Section) []Section {
			s[0].Chunks = append(s[0].Chunks, []byte{0})
			return s
		}, "length"},
	} {
		id, sections := sampleIdentity, sampleSections()
		sections = c.change(&id, sections)
		_, err := Encode(id, sections)
		if invalid, ok := errors.AsType[*InvalidError](err); !ok || invalid.Field != c.want {
			t.Errorf("%s: %v, want an *InvalidError for %s", name, err, c.want)
		}
	}
}

func TestChecksumDetectsMemoryCorruption(t *testing.T) {
	sections := sampleSections()
	sections[0].Chunks[1][0] ^= 1 // after their checksum was verified
	f, err := Encode(sampleIdentity, sections)
	require.NoError(t, err)
	if f.CRC32C == backends.Checksum(f.Bytes) {
		t.Error("the frame's checksum matches the modified bytes, so no store would detect the corruption")
	}
}

func TestEncodeRejectsOversizedFrame(t *testing.T) {
	half := sampleSections()[0]
	half.Entry.Length, half.Chunks = 1<<30, slices.Repeat([][]byte{make([]byte, 1<<20)}, 1<<10)
	if _, err := Encode(sampleIdentity, []Section{half, half}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a frame of 2 GiB: %v, want ErrTooLarge", err)
	}
	longest := sampleSections()[0]
	longest.Entry.Topic = strings.Repeat("t", MaxIndex) // which Size accepts
	if _, err := Size(sampleIdentity, []Section{longest}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("an index of more than 64 MiB: %v, want ErrTooLarge", err)
	}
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
	size, err := Size(sampleIdentity, sections)
	if err != nil {
		b.Fatal(err)
	}
	b.SetBytes(size)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Encode(sampleIdentity, sections); err != nil {
			b.Fatal(err)
		}
	}
}
