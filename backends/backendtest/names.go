package backendtest

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

var invalidNames = []string{
	"/", "/a", "/etc/passwd", "a/", "a//b", ".", "..", "../a", "a/..", "a/../b", "a/./b", "./a", "names/../../a",
	".hidden", "names/.hidden", "names/a b", "names/a\x00", "names/a\n", "names\\a", `..\a`, "c:a", "names/é",
	"names/%2e%2e", "names/*", "names/a?b", "~/a", strings.Repeat("n", backends.MaxName+1),
}

func namesInvalid(t testing.TB, b backends.Bucket) {
	ctx := deadline(t)
	Put(t, b, "names/good", pattern("good", 10))
	for _, name := range append([]string{""}, invalidNames...) {
		_, err := b.Create(ctx, name)
		require.ErrorIs(t, err, backends.ErrName, "Create(%q)", name)
		require.ErrorIs(t, b.ReadAt(ctx, name, make([]byte, 1), 0), backends.ErrName, "ReadAt(%q)", name)
		deleted, err := b.Delete(ctx, []string{name})
		require.ErrorIs(t, err, backends.ErrName, "Delete(%q)", name)
		require.NotContains(t, deleted, name)
	}
	for _, dir := range invalidNames {
		wantListError(ctx, t, b, dir, backends.ErrName)
	}
	// A Delete with a bad name among good ones may have deleted those it confirms, and no others.
	deleted, err := b.Delete(ctx, []string{"names/good", "names/../b"})
	require.ErrorIs(t, err, backends.ErrName)
	require.NotEqual(t, slices.Contains(deleted, "names/good"), exists(t, b, "names/good"), "confirmed %q", deleted)
}

func namesValid(t testing.TB, b backends.Bucket) {
	names := []string{
		"a", "Z", "-", "_", "0", "names/A", "names/B", "names/b", "names/x.y", "names/x..", "names/-rf",
		"names/5L6g3nShT-eMCtK--X86sw/1/0000000001/20260102T0304/01ARZ3NDEKTSV4RRFFQ69G5FAV",
	}
	// GCS Rapid allows 50 folders with 512 bytes in all, including the bucket's prefix. File systems allow 255 bytes per part.
	folders := strings.Repeat(strings.Repeat("f", 31)+"/", 10)
	names = append(names, folders+strings.Repeat("n", backends.MaxName-len(folders)-1)+".")
	for _, name := range names {
		Put(t, b, name, pattern(name, 20))
	}
	for _, name := range names {
		WantContent(t, b, name, pattern(name, 20))
	}
	wantList(t, b, "", names...)
	wantDeleted(t, b, names...)
	wantList(t, b, "")
}
