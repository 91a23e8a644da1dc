package backends_test

import (
	"context"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// endlessBucket has a listing that never ends.
type endlessBucket struct{ backends.Bucket }

func (endlessBucket) List(context.Context, string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		hasReader := true
		for hasReader {
			hasReader = yield(backends.Object{Name: "claims/1"}, nil)
		}
	}
}

func TestListBoundedEndsAnEndlessListing(t *testing.T) {
	listed := 0
	var lastErr error
	for _, err := range backends.ListBounded(t.Context(), endlessBucket{}, "claims") {
		lastErr = err
		if err == nil {
			listed++
		}
	}
	require.Equal(t, backends.MaxListed, listed)
	require.EqualError(t, lastErr, "list claims: more than 4194304 names")
}
