package file

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
)

// If the directory disappears, reads do not report that objects are missing. If another one replaces it, that is the
// bucket, without a restart.
func TestReplacedDirectory(t *testing.T) {
	for name, remove := range map[string]func(dir string) error{
		"removed": os.RemoveAll,
		"renamed": func(dir string) error { return os.Rename(dir, dir+".old") },
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "zone")
			b := open(t, dir)
			backendtest.Put(t, b, "a/old", "content")
			w := mustCreate(t, b, "a/open")
			require.NoError(t, remove(dir))
			readErr := b.ReadAt(t.Context(), "a/old", make([]byte, 7), 0)
			_, deleteErr := b.Delete(t.Context(), []string{"a/old"})
			_, listErr := backendtest.Names(t.Context(), b, "")
			createErr := backends.Write(t.Context(), b, "a/new", []byte("content"))
			for _, err := range []error{readErr, deleteErr, listErr, createErr} {
				require.ErrorContains(t, err, "does not exist")
				require.NotErrorIs(t, err, backends.ErrNotFound)
			}
			require.NoError(t, Init(dir))
			require.ErrorIs(t, backendtest.Append(t.Context(), w, "x"), backends.ErrNotFound, "in the old directory")
			backendtest.Put(t, b, "a/new", "content")
			require.FileExists(t, filepath.Join(dir, "a", "new"))
			require.ErrorIs(t, b.ReadAt(t.Context(), "a/old", make([]byte, 7), 0), backends.ErrNotFound)
		})
	}
}

// A bare mount point is not a bucket, even if it is writable. The symbolic link stands for the mount; TestSystemd uses
// real ones.
func TestMissingMount(t *testing.T) {
	bare, mounted, dir := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "zone")
	show := func(target string) { require.NoError(t, errors.Join(os.RemoveAll(dir), os.Symlink(target, dir))) }
	show(bare)
	_, openErr := Open(t.Context(), dir)

	show(mounted)
	b := open(t, dir)
	backendtest.Put(t, b, "a/old", "content")
	w := mustCreate(t, b, "a/open")
	show(bare)
	_, listErr := backendtest.Names(t.Context(), b, "")
	for _, err := range []error{
		openErr, listErr, backendtest.Append(t.Context(), w, "x"), b.ReadAt(t.Context(), "a/old", make([]byte, 7), 0),
		backends.Write(t.Context(), b, "a/new", []byte("content")),
	} {
		require.ErrorContains(t, err, "is not mounted")
		require.NotErrorIs(t, err, backends.ErrNotFound)
	}
	require.NoError(t, os.Remove(bare), "the mount point must be empty")

	show(mounted)
	require.NoError(t, b.ReadAt(t.Context(), "a/old", make([]byte, 7), 0))
}

// The daemon must be able to use the files of a command that was run with sudo.
func TestNewFilesBelongToTheBucketsOwner(t *testing.T) {
	dir, owner := t.TempDir(), cmp.Or(os.Geteuid(), 12345)
	require.NoError(t, os.Chown(dir, owner, -1))
	backendtest.Put(t, open(t, dir), "a/b/c", "content")
	for _, name := range []string{"a", "a/b", "a/b/c"} {
		info, err := os.Stat(filepath.Join(dir, name))
		require.NoError(t, err)
		require.EqualValues(t, owner, info.Sys().(*syscall.Stat_t).Uid, name)
	}
}
