package frame

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

var sampleExtent = Extent{Object: sampleObject, Position: 1 << 40, Length: 416, CRC32C: 0x89abcdef}

func marshal(t testing.TB, e Extent) []byte {
	t.Helper()
	b, err := e.AppendBinary(nil)
	require.NoError(t, err)
	return b
}

// resealExtent recomputes the checksum in the last four bytes.
func resealExtent(b []byte) []byte {
	binary.BigEndian.PutUint32(b[len(b)-4:], backends.Checksum(b[:len(b)-4]))
	return b
}

func TestExtentRoundTrip(t *testing.T) {
	for _, e := range []Extent{
		sampleExtent,
		{Length: HeaderSize + 1},
		{
			Object:   ObjectID{Broker: math.MaxInt32, Incarnation: math.MaxUint32},
			Position: math.MaxInt64 - MaxSize, Length: MaxSize, CRC32C: math.MaxUint32,
		},
	} {
		b := marshal(t, e)
		require.Len(t, b, ExtentSize)
		got, err := ParseExtent(b)
		require.NoError(t, err)
		require.Equal(t, e, got)
	}
	prefixed, err := sampleExtent.AppendBinary([]byte("before"))
	require.NoError(t, err)
	require.Equal(t, append([]byte("before"), marshal(t, sampleExtent)...), prefixed)
}

func TestExtentDetectsEveryFlipAndLength(t *testing.T) {
	b := marshal(t, sampleExtent)
	for i, changed := range bitFlips(b) {
		_, err := ParseExtent(changed)
		require.Error(t, err, "byte %d", i)
		require.NotErrorIs(t, err, ErrVersion, "byte %d", i)
	}
	long := append(b, make([]byte, 100)...)
	for n := range len(long) {
		_, err := ParseExtent(long[:n])
		require.Equal(t, n == ExtentSize, err == nil, "%d bytes: %v", n, err)
	}
}

func TestExtentNewerVersion(t *testing.T) {
	for i := range 4 { // the version and the reserved bytes
		b := marshal(t, sampleExtent)
		b[i]++
		_, err := ParseExtent(resealExtent(b))
		require.ErrorIs(t, err, ErrVersion, "byte %d", i)
	}
	_, err := ParseExtent(resealExtent(append([]byte{2}, make([]byte, MaxExtent-1)...)))
	require.ErrorIs(t, err, ErrVersion, "a longer extent of version 2")
}

func TestExtentRejectsInvalidFields(t *testing.T) {
	for e, field := range map[Extent]string{
		{Length: HeaderSize}:                                 "length",
		{Length: MaxSize + 1}:                                "length",
		{Length: 100, Position: -1}:                          "position",
		{Length: 100, Position: math.MaxInt64 - 99}:          "position",
		{Length: 100, Object: ObjectID{Broker: -1}}:          "broker",
		{Length: 100, Object: ObjectID{ULID: [16]byte{255}}}: "time of the ULID",
	} {
		_, err := e.AppendBinary(nil)
		requireInvalid(t, err, field)
	}
	b := marshal(t, sampleExtent)
	b[28] |= 0x80 // the position's sign
	_, err := ParseExtent(resealExtent(b))
	requireInvalid(t, err, "position")
}

func TestExtentString(t *testing.T) {
	require.Equal(t, "1/0000000007/01M8PCG6H3E9J2M6N0PR4TVWXY@1099511627776+416 crc32c 89abcdef", sampleExtent.String())
}
