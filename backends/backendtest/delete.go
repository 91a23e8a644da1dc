package backendtest

import (
	"fmt"
	"testing"

	"github.com/walbridge/walbridge/backends"
)

func deleteRemovesObjects(t testing.TB, b backends.Bucket) {
	wantDeleted(t, b)
	wantDeleted(t, b, "delete/a", "delete/b/c") // never created
	Put(t, b, "delete/a", pattern("a", 10))
	Put(t, b, "delete/ab", pattern("ab", 10))
	Put(t, b, "delete/b/c", pattern("c", 10))
	wantDeleted(t, b, "delete/a", "delete/x", "delete/b/c", "delete/a")
	wantMissing(t, b, "delete/a")
	wantMissing(t, b, "delete/b/c")
	WantContent(t, b, "delete/ab", pattern("ab", 10))
	wantList(t, b, "", "delete/ab")
	wantDeleted(t, b, "delete/a") // again
	wantDeleted(t, b, "delete/ab")
	Put(t, b, "delete/d/e", pattern("e", 10)) // the directory can be used again
	WantContent(t, b, "delete/d/e", pattern("e", 10))
	wantList(t, b, "", "delete/d/e")
}

// A directory is not an object: deleting its name deletes nothing.
func deleteDirectory(t testing.TB, b backends.Bucket) {
	const name = "delete/a/b"
	Put(t, b, name, pattern(name, 10))
	wantDeleted(t, b, "delete", "delete/a", "delete/a/b/c")
	WantContent(t, b, name, pattern(name, 10))
	wantList(t, b, "", name)
}

func deleteMany(t testing.TB, b backends.Bucket) {
	const n = 50
	var even, odd []string
	for i := range n {
		name := fmt.Sprintf("delete/%d/%02d", i%3, i)
		Put(t, b, name, pattern(name, 10))
		if i%2 == 0 {
			even = append(even, name)
		} else {
			odd = append(odd, name)
		}
	}
	wantDeleted(t, b, even...)
	wantList(t, b, "delete", odd...)
	for _, name := range odd {
		WantContent(t, b, name, pattern(name, 10))
	}
}
