package quorum

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
)

// Each read looks for an object that was stored in the zones a and b, and reports whether it exists.
var strictReads = map[string]func(*testing.T, *Bucket) (bool, error){
	"Marked": func(t *testing.T, q *Bucket) (bool, error) { return q.Marked(t.Context(), "d/e/x") },
	"Dirs": func(t *testing.T, q *Bucket) (bool, error) {
		dirs, err := q.Dirs(t.Context(), "d")
		return len(dirs) > 0, err
	},
	"List": func(t *testing.T, q *Bucket) (bool, error) {
		for _, err := range q.List(t.Context(), "d") {
			return err == nil, err
		}
		return false, nil
	},
	"ReadAt": func(t *testing.T, q *Bucket) (bool, error) {
		err := q.ReadAt(t.Context(), "d/e/x", make([]byte, 1), 0)
		if isMissing(err) {
			return false, nil
		}
		return err == nil, err
	},
}

func TestStrictDoesNotCountEmptiedBucket(t *testing.T) {
	for name, read := range strictReads {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var zones []backends.Zone
				var stores []backends.Bucket
				plan := faulty.NewPlan(1) // Of zone b.
				put := func(zone int, name, content string) {
					require.NoError(t, backends.Write(t.Context(), stores[zone], name, []byte(content)))
				}
				oldID, newID := strings.Repeat("1", IDLength), strings.Repeat("2", IDLength)
				for i, name := range []string{"a", "b", "c"} {
					stores = append(stores, mem.New(mem.Options{}))
					zones = append(zones, backends.Zone{Name: name, Bucket: stores[i]})
					put(i, IDName("k"), oldID)
					put(i, CompleteMarker("k", oldID), "\n")
				}
				zones[b].Bucket = faulty.Wrap(stores[b], plan)
				q, err := New(zones, Options{ZoneTimeout: time.Minute, ReadTimeout: time.Minute})
				require.NoError(t, err)
				defer q.Close()
				want := func(exists bool, when string) {
					got, readErr := read(t, q.Strict("k"))
					require.NoError(t, readErr, when)
					require.Equal(t, exists, got, when)
				}
				wantFailure := func(when string) {
					_, readErr := read(t, q.Strict("k"))
					require.ErrorContains(t, readErr, errIncomplete.Error(), when)
				}

				plan.Set(dead)
				want(false, "two complete buckets are a read quorum")

				put(b, "d/e/x", "x")
				_, err = stores[a].Delete(t.Context(), []string{IDName("k"), CompleteMarker("k", oldID)})
				require.NoError(t, err)
				wantFailure("a was emptied")
				put(a, IDName("k"), newID)
				put(a, CompleteMarker("k", oldID), "\n")
				wantFailure("a has the marker of a rebuild that began before it was emptied")

				plan.Set(takes(10 * time.Second))
				want(true, "b is slow")
				_, err = stores[b].Delete(t.Context(), []string{"d/e/x"})
				require.NoError(t, err)
				want(false, "all buckets respond")

				plan.Set(dead)
				put(a, "d/e/x", "x")
				put(a, CompleteMarker("k", newID), "\n")
				want(true, "a was rebuilt")
			})
		})
	}
}
