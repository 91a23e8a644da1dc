package frame

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

func TestCombineChecksumsAgainstHashing(t *testing.T) {
	rnd := random(t)
	data := randomBytes(rnd, 1<<17)
	for range 2000 {
		b := data[:rnd.IntN(1+1<<rnd.IntN(18))]
		n := rnd.IntN(len(b) + 1)
		got := CombineChecksums(backends.Checksum(b[:n]), backends.Checksum(b[n:]), int64(len(b)-n))
		require.Equal(t, backends.Checksum(b), got, "of %d and %d bytes", n, len(b)-n)
	}
}

// Runs that are too long to hash are checked by induction: 2^(k+1) bytes are 2^k bytes twice, even where the tables
// wrap.
func TestCombineChecksumsOverLongRuns(t *testing.T) {
	rnd := random(t)
	for k := range 62 {
		crc := rnd.Uint32()
		twice := CombineChecksums(CombineChecksums(crc, 0, 1<<k), 0, 1<<k)
		require.Equal(t, twice, CombineChecksums(crc, 0, 1<<(k+1)), "2^%d bytes after %08x", k+1, crc)
	}
}

func BenchmarkCombineChecksums(b *testing.B) {
	crc := uint32(0)
	for b.Loop() {
		crc = CombineChecksums(crc, 0x89abcdef, 4195)
	}
}
