package frame

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// The golden vectors contain the sample, so changing it requires regenerating them.
var (
	sampleIdentity = Identity{ClusterID: "5L6g3nShT-eMCtK--X86sw", BrokerID: 1, Incarnation: 7}
	sampleObject   = ObjectID{Broker: 1, Incarnation: 7, ULID: ulid.MustParseStrict("01M8PCG6H3E9J2M6N0PR4TVWXY")}
)

// sampleSections returns a section with every field set and its bytes in two chunks, and one that is not restorable.
func sampleSections() []Section {
	return []Section{
		section(&framev1.Entry{
			TopicId:     unhex("6ba7b8109dad41d180b400c04fd430c8"),
			Topic:       "orders",
			Partition:   3,
			SegmentId:   unhex("0f8fad5bd9cb469fa16570867728950e"),
			Restorable:  true,
			BrokerEpoch: 4711,
			LeaderEpoch: 5,
			Lineage: []*framev1.EpochStart{
				{Epoch: 0, StartOffset: 0},
				{Epoch: 2, StartOffset: 640},
				{Epoch: 5, StartOffset: 1000},
			},
			BaseOffset:     1024,
			LastOffset:     1029,
			MaxTimestampMs: 1796040000123,
			LogStartOffset: 512,
			HighWatermark:  new(int64(1020)),
			LogDirId:       unhex("16fd2706baf54b82b2d1c4a4a1c7e7a0"),
			SegmentBytes:   1 << 30,
		}, []byte("six records "), []byte("of orders-3")),
		section(&framev1.Entry{
			TopicId:   unhex("7d444840cdc111e9b1a10242ac120002"),
			Topic:     "audit.log",
			SegmentId: unhex("886313e13b8a53729b900c9aee199e5d"),
		}, []byte("some records")),
	}
}

// section sets the fields of e that follow from its bytes.
func section(e *framev1.Entry, chunks ...[]byte) Section {
	for _, c := range chunks {
		e.Length += uint32(len(c))
		e.Crc32C = backends.UpdateChecksum(e.Crc32C, c)
	}
	return Section{Entry: e, Chunks: chunks}
}

func sampleFrame(t testing.TB) *Frame { return encode(t, sampleSections()...) }

func encode(t testing.TB, sections ...Section) *Frame {
	f, err := Encode(sampleIdentity, sections)
	require.NoError(t, err)
	return f
}

func decode(t testing.TB, b []byte) *Frame {
	f, err := Decode(b)
	require.NoError(t, err)
	return f
}

// bitFlips yields a copy of b for each bit, with that bit flipped, and the position of its byte.
func bitFlips(b []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for bit := range 8 * len(b) {
			changed := bytes.Clone(b)
			changed[bit/8] ^= 1 << (bit % 8)
			if !yield(bit/8, changed) {
				return
			}
		}
	}
}

// seal adds a valid header to an arbitrary index and data.
func seal(index, data []byte) []byte {
	h := Header{
		IndexLength: uint32(len(index)),
		IndexCRC32C: backends.Checksum(index),
		DataLength:  uint64(len(data)),
	}
	return append(append(h.append(nil), index...), data...)
}

// resealHeader recomputes the header's checksum after b was changed.
func resealHeader(b []byte) []byte {
	binary.BigEndian.PutUint32(b[28:], backends.Checksum(b[:28]))
	return b
}

// object reads from b like a store.
func object(b []byte) ReadFunc {
	return func(p []byte, off int64, _ func([]byte) error) error {
		if off > int64(len(b)) || int64(len(p)) > int64(len(b))-off {
			return backends.ErrRange
		}
		copy(p, b[off:])
		return nil
	}
}

func random(t *testing.T) *rand.Rand { return rand.New(rand.NewPCG(sim.Seed(t), 0)) }

func randomBytes(rnd *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(rnd.Uint32())
	}
	return b
}

// randomSection returns a valid, restorable section of 1 to maxLength bytes in up to 4 chunks.
func randomSection(rnd *rand.Rand, maxLength int) Section {
	e := &framev1.Entry{
		TopicId:        append([]byte{1}, randomBytes(rnd, idSize-1)...),
		Topic:          "topic-" + strconv.Itoa(rnd.IntN(1000)),
		Partition:      rnd.Int32N(10000),
		SegmentId:      randomBytes(rnd, idSize),
		Restorable:     true,
		BrokerEpoch:    rnd.Int64(),
		MaxTimestampMs: rnd.Int64N(1<<50) - 1,
		LogStartOffset: rnd.Int64(),
		LogDirId:       randomBytes(rnd, idSize),
		SegmentBytes:   1 + rnd.Int32N(1<<30),
	}
	for range 1 + rnd.IntN(5) {
		e.Lineage = append(e.Lineage, &framev1.EpochStart{Epoch: e.LeaderEpoch, StartOffset: e.BaseOffset})
		e.LeaderEpoch += 1 + rnd.Int32N(10)
		e.BaseOffset += 1 + rnd.Int64N(1<<40)
	}
	e.LastOffset = e.BaseOffset + rnd.Int64N(1000)

	data := randomBytes(rnd, 1+rnd.IntN(maxLength))
	var chunks [][]byte
	for range rnd.IntN(4) {
		n := rnd.IntN(len(data) + 1)
		chunks = append(chunks, data[:n])
		data = data[n:]
	}
	return section(e, append(chunks, data)...)
}

// withoutBytes returns f as DecodeIndex would.
func withoutBytes(f *Frame) *Frame { return &Frame{Header: f.Header, Index: f.Index, CRC32C: f.CRC32C} }

func requireSame(t *testing.T, want, got *Frame) {
	t.Helper()
	require.Equal(t, want.Header, got.Header)
	require.Equal(t, want.CRC32C, got.CRC32C)
	require.Equal(t, want.Bytes, got.Bytes)
	require.True(t, proto.Equal(want.Index, got.Index), "index is %v, want %v", got.Index, want.Index)
}

func requireCorrupt(t *testing.T, err error) (c *CorruptError) {
	t.Helper()
	require.ErrorAs(t, err, &c)
	return c
}

func requireInvalid(t *testing.T, err error, field string) {
	t.Helper()
	var invalid *InvalidError
	require.ErrorAs(t, err, &invalid, field)
	require.Equal(t, field, invalid.Field)
}
