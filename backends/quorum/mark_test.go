package quorum

import (
	"testing"

	"github.com/walbridge/walbridge/backends/faulty"
)

func TestMark(t *testing.T) {
	lacks := func(t *testing.T, z *cluster, name string, want bool) {
		t.Helper()
		var marked bool
		err := took(t, 5*ms, func() (err error) { marked, err = z.Marked(t.Context(), name); return err })
		if err != nil || marked == want {
			t.Errorf("%s is marked: %t, %v", name, marked, err)
		}
	}
	inBubble(t, 3, Options{}, func(t *testing.T, z *cluster) {
		lacks(t, z, "x", true)
		for _, down := range []int{a, b, c} { // Each zone fails in turn.
			z.plans[down].Set(dead, faulty.Create, faulty.Append)
			if err := z.Mark(t.Context(), "x", []byte("by")); err != nil {
				t.Errorf("mark again, without zone %d: %v", down, err)
			}
			z.plans[down].Set(takes(5 * ms))
			lacks(t, z, "x", false)
		}
		lacks(t, z, "y", true)
	})
}

// A marker without a quorum may or may not be visible. A retry completes it with any quorum of zones.
func TestMarkAfterAFailure(t *testing.T) {
	inBubble(t, 3, Options{}, func(t *testing.T, z *cluster) {
		z.plans[b].Set(dead, faulty.Create, faulty.Append)
		z.plans[c].Set(dead, faulty.Create, faulty.Append)
		if err := z.Mark(t.Context(), "x", []byte("by")); err == nil {
			t.Error("Mark succeeded with only one of three zones available")
		}
		z.plans[b].Set(takes(5 * ms))
		if err := z.Mark(t.Context(), "x", []byte("by")); err != nil {
			t.Error(err)
		}
		z.plans[a].Set(dead, faulty.Read)
		if marked, err := z.Marked(t.Context(), "x"); !marked || err != nil {
			t.Errorf("with the zones b and c: %t, %v", marked, err)
		}
	})
}

func TestMarkedNeedsEnoughZones(t *testing.T) {
	inBubble(t, 3, Options{}, func(t *testing.T, z *cluster) {
		z.plans[a].Set(dead, faulty.Read)
		if marked, err := z.Marked(t.Context(), "x"); marked || err != nil {
			t.Errorf("with two zones: %t, %v", marked, err)
		}
		z.plans[b].Set(hangs, faulty.Read)
		if marked, err := z.Marked(t.Context(), "x"); marked || err == nil {
			t.Errorf("with one zone: %t, %v", marked, err)
		}
	})
}
