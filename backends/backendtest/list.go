package backendtest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

func listRecursive(t testing.TB, b backends.Bucket) {
	wantList(t, b, "")
	wantList(t, b, "list")
	names := []string{"top", "list/a", "list/b", "list/c/d", "list/c/e/f/g", "list/c/e/f/h", "other/a"}
	for i, name := range names {
		Put(t, b, name, pattern(name, 1+i))
	}
	wantList(t, b, "", names...)
	wantList(t, b, "list", names[1:6]...)
	wantList(t, b, "list/c", names[3:6]...)
	wantList(t, b, "list/c/e", names[4:6]...)
	wantList(t, b, "list/c/e/f", names[4:6]...)
	wantList(t, b, "list/x")
	wantList(t, b, "x/y/z")
}

// A directory matches whole path segments, and listing an object's name returns nothing.
func listBoundaries(t testing.TB, b backends.Bucket) {
	for _, name := range []string{"list/b/a", "list/bc/a", "list/b-/a", "list/b.x", "list/B/a", "list/a"} {
		Put(t, b, name, pattern(name, 10))
	}
	wantList(t, b, "list/b", "list/b/a")
	wantList(t, b, "list/bc", "list/bc/a")
	wantList(t, b, "lis")
	wantList(t, b, "list/a")
	wantList(t, b, "list/a/b")
}

// Retention pins, summaries and claims have one Append, and are read by their listed size.
func listSize(t testing.TB, b backends.Bucket) {
	want := map[string]int64{"list/tiny": 1, "list/large": min(3<<20, b.Caps().MaxAppend)}
	for name, size := range want {
		Put(t, b, name, pattern(name, int(size)))
	}
	got := map[string]int64{}
	for o, err := range b.List(deadline(t), "list") {
		require.NoError(t, err)
		got[o.Name] = o.Size
	}
	require.Equal(t, want, got)
}

// A listing spans several pages.
// The stores' test servers have pages of at most 100 objects.
func listMany(t testing.TB, b backends.Bucket) { ListMany(t, b, 120) }

// ListMany checks that n new objects are each listed once, and then deletes them. Use it to test pagination on servers
// with a larger page size.
func ListMany(t testing.TB, b backends.Bucket, n int) {
	const dirs = 3
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("list/%d/%05d", i%dirs, i)
	}
	var group sync.WaitGroup
	for part := range slices.Chunk(names, (n+15)/16) {
		group.Go(func() {
			for _, name := range part {
				assert.NoError(t, backends.Write(deadline(t), b, name, []byte(name)))
			}
		})
	}
	group.Wait()
	wantList(t, b, "list", names...)
	wantDeleted(t, b, names...)
	wantList(t, b, "")
}

func listStop(t testing.TB, b backends.Bucket) {
	for i := range 5 {
		Put(t, b, fmt.Sprintf("list/%d", i), pattern("p", 10))
	}
	seq := b.List(deadline(t), "list")
	for range 2 { // a sequence can be ranged over again
		n := 0
		for _, err := range seq {
			require.NoError(t, err)
			if n++; n == 2 {
				break
			}
		}
	}
	wantList(t, b, "list", "list/0", "list/1", "list/2", "list/3", "list/4")
}

// Deleting objects during a listing, as GC does, does not block it, fail it or hide other objects.
func listDeleteDuring(t testing.TB, b backends.Bucket) {
	const n = 40
	var want []string
	for i := range n {
		name := fmt.Sprintf("list/%d/%02d", i%4, i)
		Put(t, b, name, pattern("p", 10))
		want = append(want, name)
	}
	var got []string
	for o, err := range b.List(deadline(t), "list") {
		require.NoError(t, err, "List while its objects are deleted")
		got = append(got, o.Name)
		wantDeleted(t, b, o.Name)
	}
	require.Equal(t, distinct(want), distinct(got))
	wantList(t, b, "")
}

func dirs(t testing.TB, b backends.Bucket) {
	for _, name := range []string{"top", "list/a", "list/b/a", "list/b/b", "list/b-/a", "list/c/d/e", "other/a"} {
		Put(t, b, name, pattern(name, 10))
	}
	for dir, want := range map[string][]string{
		"": {"list", "other"}, "list": {"list/b", "list/b-", "list/c"}, "list/b": nil, "list/c": {"list/c/d"}, "lis": nil,
		"top": nil, "x/y": nil,
	} {
		got, err := b.Dirs(deadline(t), dir)
		require.NoError(t, err)
		require.True(t, slices.Equal(got, want), "Dirs(%q) = %q, want %q", dir, got, want)
	}
	_, err := b.Dirs(deadline(t), "../x")
	require.ErrorIs(t, err, backends.ErrName)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = b.Dirs(ctx, "list")
	require.ErrorIs(t, err, context.Canceled)
}
