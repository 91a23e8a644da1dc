package buffer

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSizeClass(t *testing.T) {
	sizes := map[int]int{}
	for n := minSize; n < 1<<30; n += n/50 + 1 {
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

func TestBudgetIsReturnedOnce(t *testing.T) {
	const size = 1 << 20
	budget := NewBudget(size)
	for _, release := range []func(*Buffer){(*Buffer).Free, (*Buffer).Detach} {
		buf, err := budget.Get(size - 1)
		require.NoError(t, err)
		require.Len(t, buf.Bytes, size-1)
		_, err = budget.Get(1)
		require.ErrorIs(t, err, ErrExhausted)
		buf.Detach()
		release(buf)
	}
}
