package quorum

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/faulty"
)

func (c *cluster) wantMarked(name string, want bool) {
	c.t.Helper()
	marked, err := c.Marked(c.t.Context(), name)
	require.NoError(c.t, err)
	require.Equal(c.t, want, marked, name)
}

func TestMark(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		took(t, 5*ms, func() { z.wantMarked("x", false) })
		for _, down := range []int{a, b, c} { // Each zone fails in turn.
			z.plans[down].Set(dead, faulty.Create, faulty.Append)
			require.NoError(t, z.Mark(t.Context(), "x", []byte("by")), "without zone %d", down)
			z.plans[down].Set(takes(5 * ms))
			took(t, 5*ms, func() { z.wantMarked("x", true) })
		}
		took(t, 5*ms, func() { z.wantMarked("y", false) })
	})
}

// A marker without a quorum may or may not be visible. A retry completes it with any quorum of zones.
func TestMarkAfterAFailure(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[b].Set(dead, faulty.Create, faulty.Append)
		z.plans[c].Set(dead, faulty.Create, faulty.Append)
		require.Error(t, z.Mark(t.Context(), "x", []byte("by")))
		z.plans[b].Set(takes(5 * ms))
		require.NoError(t, z.Mark(t.Context(), "x", []byte("by")))
		z.plans[a].Set(dead, faulty.Read)
		z.wantMarked("x", true)
	})
}

func TestMarkedNeedsEnoughZones(t *testing.T) {
	inBubble(t, Options{}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(dead, faulty.Read)
		z.wantMarked("x", false)
		z.plans[b].Set(hangs, faulty.Read)
		marked, err := z.Marked(t.Context(), "x")
		require.Error(t, err)
		require.False(t, marked)
	})
}
