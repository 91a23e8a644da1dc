package file

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
)

func open(t testing.TB, dir string) *Bucket {
	t.Helper()
	require.NoError(t, Init(dir))
	b, err := Open(t.Context(), dir)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	return b
}

func list(t *testing.T, b backends.Bucket) []string {
	t.Helper()
	names, err := backendtest.Names(t.Context(), b, "")
	require.NoError(t, err)
	return names
}

func TestConformance(t *testing.T) {
	backendtest.Run(t, func(t *testing.T) backends.Bucket { return open(t, t.TempDir()) })
}

// If a bucket's file system is not mounted, that is an error, not an empty bucket.
func TestOpenMissing(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "zone")
	_, err := Open(t.Context(), dir)
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.ErrorContains(t, err, dir)
	_, err = os.Lstat(dir)
	require.ErrorIs(t, err, fs.ErrNotExist)
}

// Objects are plain files with exactly the appended bytes.
func TestPlainFiles(t *testing.T) {
	dir := t.TempDir()
	b := open(t, dir)
	backendtest.Put(t, b, "a/b/c", "content")
	got, err := os.ReadFile(filepath.Join(dir, "a/b/c"))
	require.NoError(t, err)
	require.Equal(t, "content", string(got))
	for o, err := range b.List(t.Context(), "a") {
		require.NoError(t, err)
		require.Equal(t, backends.Object{Name: "a/b/c", Size: 7}, o)
	}
}

// Files that are not objects are not listed, and no name escapes the bucket.
func TestForeignFiles(t *testing.T) {
	outside := t.TempDir()
	secret := filepath.Join(outside, "secret")
	dir := t.TempDir()
	b := open(t, dir)
	backendtest.Put(t, b, "a/b", "content")
	require.NoError(t, errors.Join(
		os.WriteFile(secret, []byte("secret"), 0o600),
		os.WriteFile(filepath.Join(dir, "a/.tmp"), nil, 0o600),
		os.WriteFile(filepath.Join(dir, "a/b~"), nil, 0o600),
		os.Mkdir(filepath.Join(dir, ".snapshot"), 0o700),
		os.WriteFile(filepath.Join(dir, ".snapshot/b"), nil, 0o600),
		os.Mkdir(filepath.Join(dir, "lost+found"), 0o700),
		os.Symlink(secret, filepath.Join(dir, "a/link")),
		os.Symlink("../../"+filepath.Base(outside)+"/secret", filepath.Join(dir, "a/relative")),
		os.Symlink(outside, filepath.Join(dir, "linked")),
	))
	require.Equal(t, []string{"a/b"}, list(t, b))
	for _, name := range []string{"a/link", "a/relative", "linked/secret"} {
		require.Error(t, b.ReadAt(t.Context(), name, make([]byte, 6), 0), name)
	}
	require.Error(t, backends.Write(t.Context(), b, "linked/new", []byte("content")))
	require.ErrorIs(t, backends.Write(t.Context(), b, "a/link", []byte("content")), backends.ErrExists)
	_, err := b.Delete(t.Context(), []string{"linked/secret"})
	require.Error(t, err)
	got, err := os.ReadFile(secret)
	require.NoError(t, err)
	require.Equal(t, "secret", string(got))
	entries, err := os.ReadDir(outside)
	require.NoError(t, err)
	require.Len(t, entries, 1)
}

func TestLongPart(t *testing.T) {
	name := "a/" + strings.Repeat("n", 300)
	require.ErrorIs(t, backends.Write(t.Context(), open(t, t.TempDir()), name, []byte("content")), backends.ErrName)
}

func TestDenied(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root bypasses file permissions")
	}
	dir := t.TempDir()
	b := open(t, dir)
	backendtest.Put(t, b, "a/b", "content")
	sub := filepath.Join(dir, "a")
	require.NoError(t, os.Chmod(sub, 0o500))
	t.Cleanup(func() { _ = os.Chmod(sub, 0o700) })
	require.ErrorIs(t, backends.Write(t.Context(), b, "a/c", []byte("content")), backends.ErrDenied)
	deleted, err := b.Delete(t.Context(), []string{"a/b"})
	require.ErrorIs(t, err, backends.ErrDenied)
	require.Empty(t, deleted)
	require.NoError(t, os.Chmod(filepath.Join(sub, "b"), 0))
	require.ErrorIs(t, b.ReadAt(t.Context(), "a/b", make([]byte, 1), 0), backends.ErrDenied)
}

// Deletes remove empty directories, but no others.
func TestPrune(t *testing.T) {
	dir := t.TempDir()
	b := open(t, dir)
	for _, name := range []string{"a/1/x", "a/1/y", "a/2/x", "b/1/x"} {
		backendtest.Put(t, b, name, "content")
	}
	for _, step := range []struct {
		del  string
		want []string
	}{
		{"a/1/x", []string{"a", "a/1", "a/2", "b", "b/1"}},
		{"a/1/y", []string{"a", "a/2", "b", "b/1"}},
		{"a/2/x", []string{"b", "b/1"}},
		{"b/1/x", nil},
	} {
		_, err := b.Delete(t.Context(), []string{step.del})
		require.NoError(t, err)
		require.Equal(t, append([]string{marker}, step.want...), dirs(t, dir), "after the Delete of %s", step.del)
	}
}

// dirs returns the directories below dir.
func dirs(t *testing.T, dir string) (names []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if d.IsDir() && name != "." {
			names = append(names, name)
		}
		return err
	})
	require.NoError(t, err)
	return names
}

// Two processes create and delete in the same directory without disturbing each other.
func TestSharedDirectory(t *testing.T) {
	dir := t.TempDir()
	ours, theirs := open(t, dir), open(t, dir)
	backendtest.Put(t, ours, "a/b", "content")
	backendtest.WantContent(t, theirs, "a/b", "content")
	require.ErrorIs(t, backends.Write(t.Context(), theirs, "a/b", []byte("other")), backends.ErrExists)
	var group sync.WaitGroup
	for i, b := range []*Bucket{ours, theirs, ours, theirs} {
		group.Go(func() {
			for j := range 100 {
				name := fmt.Sprintf("minute/%d/%d", j%2, i)
				assert.NoError(t, backends.Write(t.Context(), b, name, []byte(name)))
				assert.NoError(t, b.ReadAt(t.Context(), name, make([]byte, len(name)), 0))
				_, err := b.Delete(t.Context(), []string{name})
				assert.NoError(t, err)
			}
		})
	}
	group.Wait()
	require.Equal(t, []string{"a/b"}, list(t, ours))
}
