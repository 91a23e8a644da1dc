package frame

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// The seeds are in testdata/fuzz. A fuzzer cannot guess checksums, so most targets correct those of their input.

func FuzzDecode(f *testing.F) {
	f.Fuzz(func(t *testing.T, b []byte) { decodeAnything(t, b) })
}

// FuzzDecodeSealed corrects the header's checksums, to reach the code behind them.
func FuzzDecodeSealed(f *testing.F) {
	f.Fuzz(func(t *testing.T, index, data []byte) { decodeAnything(t, seal(index, data)) })
}

// decodeAnything checks that b either fails with a documented error or round-trips through Encode.
func decodeAnything(t *testing.T, b []byte) {
	decoded, err := Decode(b)
	if err != nil {
		checkDecodeError(t, err)
		return
	}
	require.Equal(t, backends.Checksum(b), decoded.CRC32C)
	require.EqualValues(t, len(b), decoded.Size())
	var sections []Section
	for i, e := range decoded.Index.Entries {
		sections = append(sections, Section{Entry: e, Chunks: [][]byte{decoded.Entry(i)}})
	}
	x := decoded.Index
	encoded, err := Encode(Identity{ClusterID: x.ClusterId, BrokerID: x.BrokerId, Incarnation: x.Incarnation}, sections)
	require.NoError(t, err)
	requireSame(t, encoded, decode(t, encoded.Bytes))
}

func FuzzScan(f *testing.F) {
	f.Fuzz(func(t *testing.T, b []byte) {
		whole, wholeErr := collect(b, Whole)
		indexes, indexErr := collect(b, IndexOnly)
		end := int64(0)
		for i, s := range indexes {
			require.Equal(t, end, s.Position)
			end += s.Size()
			if i < len(whole) {
				require.Equal(t, s.CRC32C, whole[i].CRC32C)
				require.Equal(t, s.CRC32C, backends.Checksum(whole[i].Bytes))
			}
		}
		require.LessOrEqual(t, len(whole), len(indexes))
		require.False(t, wholeErr == nil && indexErr != nil, indexErr)
		for _, err := range []error{wholeErr, indexErr} {
			if err != nil {
				checkDecodeError(t, err)
			}
		}
		require.True(t, indexErr != nil || end == int64(len(b)), "frames end at %d of %d without an error", end, len(b))
	})
}

func checkDecodeError(t *testing.T, err error) {
	if !errors.Is(err, ErrVersion) {
		require.ErrorAs(t, err, new(*CorruptError))
	}
	require.LessOrEqual(t, len(err.Error()), 2000)
}

func FuzzParseExtent(f *testing.F) {
	f.Fuzz(func(t *testing.T, b []byte) {
		parse := func(b []byte) {
			if e, err := ParseExtent(b); err == nil {
				require.Equal(t, b, marshal(t, e))
			}
		}
		parse(b)
		if len(b) >= 4 {
			parse(resealExtent([]byte(string(b))))
		}
	})
}

func FuzzParseName(f *testing.F) {
	f.Fuzz(func(t *testing.T, name string) {
		if cluster, id, err := ParseName(name); err == nil {
			require.Equal(t, name, id.Name(cluster))
			require.NoError(t, backends.CheckName(name))
		}
	})
}

// TestSeeds checks that the committed seeds match the current format.
func TestSeeds(t *testing.T) {
	f := sampleFrame(t)
	two, frames := twoFrames(t)
	newer := []byte(string(f.Bytes))
	newer[4]++
	index, data := f.Bytes[HeaderSize:f.Header.IndexEnd()], f.Bytes[f.Header.IndexEnd():]
	extent := marshal(t, f.Extent(sampleObject, 4096))

	seed(t, "FuzzDecode", "whole", f.Bytes)
	seed(t, "FuzzDecode", "truncated", f.Bytes[:f.Size()-1])
	seed(t, "FuzzDecode", "newer", resealHeader(newer))
	seed(t, "FuzzDecodeSealed", "whole", index, data)
	seed(t, "FuzzDecodeSealed", "one_entry", two[frames[1].Position+HeaderSize:][:frames[1].Header.IndexLength], data[23:])
	seed(t, "FuzzDecodeSealed", "empty_entries", []byte(strings.Repeat("\x22\x00", 100)), data)
	seed(t, "FuzzScan", "unused", []byte{})
	seed(t, "FuzzScan", "two", two)
	seed(t, "FuzzScan", "torn", two[:len(two)-5])
	seed(t, "FuzzScan", "zeros", append(two, make([]byte, 64)...))
	seed(t, "FuzzParseExtent", "whole", extent)
	seed(t, "FuzzParseExtent", "newer", resealExtent(append([]byte{2}, make([]byte, MaxExtent-1)...)))
	seed(t, "FuzzParseName", "whole", sampleName)
	seed(t, "FuzzParseName", "escape", "../"+sampleName)
}

func seed(t *testing.T, target, name string, values ...any) {
	t.Helper()
	file := "go test fuzz v1\n"
	for _, v := range values {
		file += fmt.Sprintf("%T(%q)\n", v, v)
	}
	file = strings.ReplaceAll(file, "[]uint8(", "[]byte(")
	checkGolden(t, "testdata/fuzz/"+target+"/"+name, []byte(file))
}
