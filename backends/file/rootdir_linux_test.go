package file

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// Another file system at the path may be the disk below an unmounted one, so nothing is written to it.
func TestOtherFileSystem(t *testing.T) {
	other, err := os.MkdirTemp("/dev/shm", "walbridge-test")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(other) })
	home := t.TempDir()
	var a, b syscall.Stat_t
	if joinErr := errors.Join(syscall.Stat(other, &a), syscall.Stat(home, &b)); joinErr != nil || a.Dev == b.Dev {
		t.Skipf("no second file system to write to: %v", joinErr)
	}
	dir := filepath.Join(t.TempDir(), "zone")
	require.NoError(t, os.Symlink(home, dir))
	bucket := open(t, dir)
	require.NoError(t, errors.Join(os.Remove(dir), os.Symlink(other, dir)))
	err = backends.Write(t.Context(), bucket, "a/b", []byte("content"))
	require.ErrorContains(t, err, "restart the daemon if the change is intended")
	entries, err := os.ReadDir(other)
	require.NoError(t, err)
	require.Empty(t, entries)
}
