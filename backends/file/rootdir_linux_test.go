package file_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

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
	if err := os.Symlink(home, dir); err != nil {
		t.Fatal(err)
	}
	bucket := open(t, dir)
	if err := errors.Join(os.Remove(dir), os.Symlink(other, dir)); err != nil {
		t.Fatal(err)
	}
	err = backends.Write(t.Context(), bucket, "a/b", []byte("content"))
	if err == nil || !strings.Contains(err.Error(), "restart the daemon if the change is intended") {
		t.Errorf("Create: %v, want an error with the remedy", err)
	}
	if entries, err := os.ReadDir(other); err != nil || len(entries) > 0 {
		t.Errorf("the other file system holds %v, %v", entries, err)
	}
}
