package buffer

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSizeClass(t *testing.T) {
	sizes := map[int]int{}
	for n := Uncounted; n < 1<<30; n += n/50 + 1 {
		class, size := sizeClass(n)
		require.True(t, n <= size && size < n+n/4, "%d is rounded to %d", n, size)
		if known, ok := sizes[class]; ok {
			require.Equal(t, known, size)
		}
		sizes[class] = size
		again, _ := sizeClass(size)
		require.Equal(t, class, again)
	}
}

func TestShareCountsAgainstBothLimits(t *testing.T) {
	const mib = 1 << 20
	total := NewBudget(4 * mib)
	share := total.Share(2 * mib)
	get := func(b *Budget, n int, want error) *Buffer {
		buf, err := b.Get(n)
		require.Equal(t, want, err)
		return buf
	}
	first := get(share, 2*mib, nil)
	get(share, mib, ErrExhausted)
	second := get(total, 2*mib, nil)
	get(total, Uncounted+1, ErrExhausted)
	get(total, Uncounted, nil).Free()
	first.Free()
	third := get(total, mib, nil)
	get(share, 2*mib, ErrExhausted)
	second.Free()
	third.Free()
	require.Len(t, get(share, 2*mib-1, nil).Bytes, 2*mib-1)
}
