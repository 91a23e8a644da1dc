package backendtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/walbridge/walbridge/backends"
)

func listRecursive(t testing.TB, b backends.Bucket) {
	wantList(t, b, "")
	wantList(t, b, "list")
	names := []string{"top", "list/a", "list/b", "list/c/d", "list/c/e/f/g", "list/c/e/f/h", "other/a"}
	for i, name := range names {
		put(t, b, name, pattern(name, 1+i))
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
		put(t, b, name, pattern(name, 10))
	}
	wantList(t, b, "list/b", "list/b/a")
	wantList(t, b, "list/bc", "list/bc/a")
	wantList(t, b, "lis")
	wantList(t, b, "list/a")
	wantList(t, b, "list/a/b")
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
				if err := backends.Write(deadline(t), b, name, []byte(name)); err != nil {
					t.Errorf("create %s: %v", name, err)
				}
			}
		})
	}
	group.Wait()
	got := list(t, b, "list")
	slices.Sort(names)
	if !slices.Equal(got, names) {
		t.Errorf("List returned %d objects, want %d", len(got), n)
	}
	wantDeleted(t, b, names...)
	wantList(t, b, "")
}

func listStop(t testing.TB, b backends.Bucket) {
	for i := range 5 {
		put(t, b, fmt.Sprintf("list/%d", i), pattern("p", 10))
	}
	seq := b.List(deadline(t), "list")
	for range 2 { // a sequence can be ranged over again
		n := 0
		for _, err := range seq {
			if err != nil {
				t.Fatalf("List: %v", err)
			}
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
		put(t, b, name, pattern("p", 10))
		want = append(want, name)
	}
	var got []string
	for o, err := range b.List(deadline(t), "list") {
		if err != nil {
			t.Fatalf("List while its objects are deleted: %v", err)
		}
		got = append(got, o.Name)
		wantDeleted(t, b, o.Name)
	}
	slices.Sort(got)
	slices.Sort(want)
	if got := slices.Compact(got); !slices.Equal(got, want) {
		t.Errorf("List while the listed objects are deleted = %q, want %q", got, want)
	}
	wantList(t, b, "")
}

func dirs(t testing.TB, b backends.Bucket) {
	for _, name := range []string{"top", "list/a", "list/b/a", "list/b/b", "list/b-/a", "list/c/d/e", "other/a"} {
		put(t, b, name, pattern(name, 10))
	}
	for dir, want := range map[string][]string{
		"": {"list", "other"}, "list": {"list/b", "list/b-", "list/c"}, "list/b": nil, "list/c": {"list/c/d"}, "lis": nil,
		"top": nil, "x/y": nil,
	} {
		if got, err := b.Dirs(deadline(t), dir); err != nil || !slices.Equal(got, want) {
			t.Errorf("Dirs(%q) = %q, %v, want %q", dir, got, err, want)
		}
	}
	if got, err := b.Dirs(deadline(t), "../x"); !errors.Is(err, backends.ErrName) {
		t.Errorf("Dirs of an invalid name = %q, %v", got, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got, err := b.Dirs(ctx, "list"); !errors.Is(err, context.Canceled) {
		t.Errorf("Dirs with a canceled ctx = %q, %v", got, err)
	}
}
