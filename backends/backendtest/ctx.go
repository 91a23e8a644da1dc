package backendtest

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/walbridge/walbridge/backends"
)

// If ctx is done, every call fails with an error that wraps ctx.Err().
func contextDone(t testing.TB, b backends.Bucket) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	p := pattern("p", 100)
	put(t, b, "ctx/old", p)
	for _, ctx := range []context.Context{canceled, expired} {
		wantContextError := func(op string, err error) {
			t.Helper()
			if !errors.Is(err, ctx.Err()) {
				t.Errorf("%s with a canceled ctx: error %v, want %v", op, err, ctx.Err())
			}
		}
		w, err := b.Create(ctx, "ctx/new")
		wantContextError("Create", err)
		if err == nil {
			closeWriter(t, w, "ctx/new")
		}
		wantContextError("ReadAt", b.ReadAt(ctx, "ctx/old", make([]byte, 10), 0))

		n, last := 0, error(nil)
		for _, err := range b.List(ctx, "ctx") {
			n, last = n+1, err
		}
		wantContextError("List", last)
		if n != 1 {
			t.Errorf("List with a canceled ctx yielded %d times, want once, with the error", n)
		}

		deleted, err := b.Delete(ctx, []string{"ctx/old"})
		wantContextError("Delete", err)
		if slices.Contains(deleted, "ctx/old") && exists(t, b, "ctx/old") {
			t.Errorf("Delete with a canceled ctx confirmed an object that still exists")
		}

		const name = "ctx/append"
		wantDeleted(t, b, name)
		w = create(t, b, name)
		wantContextError("Append", appendTo(ctx, w, p))
		wantAppendsFail(t, w, name)
		closeWriter(t, w, name)
	}
}
