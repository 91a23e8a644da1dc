package backendtest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// If ctx is done, every call fails with an error that wraps ctx.Err().
func contextDone(t testing.TB, b backends.Bucket) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	expired, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	p := pattern("p", 100)
	Put(t, b, "ctx/old", p)
	for i, ctx := range []context.Context{canceled, expired} {
		_, err := b.Create(ctx, "ctx/new")
		require.ErrorIs(t, err, ctx.Err(), "Create")
		require.ErrorIs(t, b.ReadAt(ctx, "ctx/old", make([]byte, 10), 0), ctx.Err(), "ReadAt")
		wantListError(ctx, t, b, "ctx", ctx.Err())

		deleted, err := b.Delete(ctx, []string{"ctx/old"})
		require.ErrorIs(t, err, ctx.Err(), "Delete")
		if slices.Contains(deleted, "ctx/old") {
			require.False(t, exists(t, b, "ctx/old"), "Delete confirmed an object that still exists")
		}

		w := MustCreate(t, b, fmt.Sprint("ctx/append", i))
		require.ErrorIs(t, Append(ctx, w, p), ctx.Err(), "Append")
		wantAppendsFail(t, w)
		MustClose(t, w)
	}
}
