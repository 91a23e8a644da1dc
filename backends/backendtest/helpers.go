package backendtest

import (
	"bytes"
	"context"
	"errors"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// pattern returns n bytes that differ for every seed and at every offset.
func pattern(seed string, n int) []byte {
	h := fnv.New64a()
	h.Write([]byte(seed))
	var key [32]byte
	h.Sum(key[:0])
	p := make([]byte, n)
	_, _ = rand.NewChaCha8(key).Read(p)
	return p
}

// Within returns a context that expires after d, or at the end of the test.
func Within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// deadline returns a ctx for one check.
func deadline(t testing.TB) context.Context { return Within(t, timeout) }

// Append appends p with its correct checksum. It does not copy a byte slice.
func Append[P string | []byte](ctx context.Context, w backends.Writer, p P) error {
	return w.Append(ctx, []byte(p), backends.Checksum([]byte(p)))
}

// MustCreate opens a new object or fails the test.
func MustCreate(t testing.TB, b backends.Bucket, name string) backends.Writer {
	t.Helper()
	w, err := b.Create(deadline(t), name)
	require.NoError(t, err)
	return w
}

// MustAppend appends p or fails the test.
func MustAppend[P string | []byte](t testing.TB, w backends.Writer, p P) {
	t.Helper()
	require.NoError(t, Append(deadline(t), w, p))
}

// MustClose closes w, which must work even after an error.
func MustClose(t testing.TB, w backends.Writer) {
	t.Helper()
	require.NoError(t, w.Close(deadline(t)))
}

// Put stores an object with one Append, or fails the test.
func Put[P string | []byte](t testing.TB, b backends.Bucket, name string, p P) {
	t.Helper()
	require.NoError(t, backends.Write(deadline(t), b, name, []byte(p)))
}

// WantPrefix checks that the object starts with want.
func WantPrefix[P string | []byte](t testing.TB, b backends.Bucket, name string, want P) {
	t.Helper()
	got := make([]byte, len(want))
	require.NoError(t, b.ReadAt(deadline(t), name, got, 0))
	require.True(t, bytes.Equal(got, []byte(want)), "%s: the %d bytes read are not those appended", name, len(want))
}

// WantContent checks that the object's content is exactly want.
func WantContent[P string | []byte](t testing.TB, b backends.Bucket, name string, want P) {
	t.Helper()
	WantPrefix(t, b, name, want)
	wantEnd(t, b, name, int64(len(want)))
}

// wantEnd checks that the object has no byte at off.
func wantEnd(t testing.TB, b backends.Bucket, name string, off int64) {
	t.Helper()
	require.ErrorIs(t, b.ReadAt(deadline(t), name, make([]byte, 1), off), backends.ErrRange, "%s at %d", name, off)
}

// wantMissing checks that there is no object name.
func wantMissing(t testing.TB, b backends.Bucket, name string) {
	t.Helper()
	for _, n := range []int{0, 1} {
		require.ErrorIs(t, b.ReadAt(deadline(t), name, make([]byte, n), 0), backends.ErrNotFound, name)
	}
}

// exists reports whether the object exists, even if it is empty.
func exists(t testing.TB, b backends.Bucket, name string) bool {
	t.Helper()
	err := b.ReadAt(deadline(t), name, nil, 0)
	if err != nil {
		require.ErrorIs(t, err, backends.ErrNotFound)
	}
	return err == nil
}

// Stored returns the content of an object, or nil if it does not exist. The bucket must list exact sizes.
func Stored(t testing.TB, b backends.Bucket, name string) []byte {
	t.Helper()
	for o, err := range b.List(t.Context(), "") {
		require.NoError(t, err)
		if o.Name == name {
			p := make([]byte, o.Size)
			require.NoError(t, b.ReadAt(t.Context(), name, p, 0))
			return p
		}
	}
	return nil
}

// Names returns the names below dir, sorted, up to the listing's error.
func Names(ctx context.Context, b backends.Bucket, dir string) (names []string, err error) {
	defer func() { slices.Sort(names) }()
	for o, err := range b.List(ctx, dir) {
		if err != nil {
			return names, err
		}
		names = append(names, o.Name)
	}
	return names, nil
}

// list returns the distinct names below dir, sorted; a name may be listed more than once.
func list(t testing.TB, b backends.Bucket, dir string) (names []string) {
	t.Helper()
	for o, err := range b.List(deadline(t), dir) {
		require.NoError(t, err)
		require.GreaterOrEqual(t, o.Size, int64(0), o.Name)
		names = append(names, o.Name)
	}
	return distinct(names)
}

func distinct(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// wantList checks the listing of dir.
func wantList(t testing.TB, b backends.Bucket, dir string, want ...string) {
	t.Helper()
	require.Equal(t, distinct(want), list(t, b, dir), "List(%q)", dir)
}

// wantListError checks that a listing yields exactly once, with the error want.
func wantListError(ctx context.Context, t testing.TB, b backends.Bucket, dir string, want error) {
	t.Helper()
	n := 0
	for _, err := range b.List(ctx, dir) {
		require.ErrorIs(t, err, want, "List(%q)", dir)
		n++
	}
	require.Equal(t, 1, n, "results of List(%q)", dir)
}

// wantDeleted deletes names and checks that all are confirmed.
func wantDeleted(t testing.TB, b backends.Bucket, names ...string) {
	t.Helper()
	got, err := b.Delete(deadline(t), names)
	require.NoError(t, err)
	require.Equal(t, distinct(names), distinct(got), "confirmed names")
}

// ErrUnknown makes [WantError] expect an error that wraps no sentinel: "unavailable, outcome unknown".
var ErrUnknown = errors.New("any error without a sentinel")

// WantError checks that err matches want, which may be nil or [ErrUnknown].
func WantError(t testing.TB, err, want error, msgAndArgs ...any) {
	t.Helper()
	if !errors.Is(want, ErrUnknown) {
		require.ErrorIs(t, err, want, msgAndArgs...)
		return
	}
	require.Error(t, err, msgAndArgs...)
	for _, sentinel := range []error{
		backends.ErrExists, backends.ErrNotFound, backends.ErrRange, backends.ErrChecksum, backends.ErrThrottled,
		backends.ErrDenied, backends.ErrName, backends.ErrClosed, backends.ErrTooLarge, backends.ErrTooMany,
	} {
		require.NotErrorIs(t, err, sentinel, msgAndArgs...)
	}
}

// WantUnavailable requires every kind of operation to fail with an error that has no sentinel, so that no caller concludes
// that the object name is stored, absent or deleted, or that the bucket is empty.
func WantUnavailable(t testing.TB, b backends.Bucket, name string) {
	t.Helper()
	WantError(t, backends.Write(deadline(t), b, name, []byte("x")), ErrUnknown)
	WantError(t, b.ReadAt(deadline(t), name, make([]byte, 1), 0), ErrUnknown)
	WantError(t, b.ReadAt(deadline(t), name, nil, 0), ErrUnknown)
	_, err := Names(deadline(t), b, "")
	WantError(t, err, ErrUnknown)
	_, err = b.Dirs(deadline(t), "")
	WantError(t, err, ErrUnknown)
	deleted, err := b.Delete(deadline(t), []string{name})
	WantError(t, err, ErrUnknown)
	require.Empty(t, deleted)
}
