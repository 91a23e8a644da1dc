package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
)

func mustCreate(t *testing.T, b *Bucket, name string) backends.Writer {
	t.Helper()
	w := backendtest.MustCreate(t, b, name)
	t.Cleanup(func() { w.Close(context.Background()) })
	return w
}

// A Create syncs the file and all its parent directories, even if they existed before. A Delete syncs the directory
// after removing the file.
func TestSyncOnCreateAndDelete(t *testing.T) {
	dir := t.TempDir()
	b := open(t, dir)
	var mu sync.Mutex
	var synced []string
	b.sync = func(f *os.File) error {
		mu.Lock()
		defer mu.Unlock()
		name, err := filepath.Rel(dir, f.Name())
		synced = append(synced, name)
		return errors.Join(err, f.Sync())
	}
	for _, name := range []string{"a/b/first", "a/b/second"} {
		synced = nil
		mustCreate(t, b, name)
		require.ElementsMatch(t, []string{".", "a", "a/b", name}, synced)
	}
	synced = nil
	b.sync = func(f *os.File) error {
		assert.NoFileExists(t, filepath.Join(dir, "a/b/first"), "Delete synced before it removed the file")
		synced = append(synced, f.Name())
		return nil
	}
	_, err := b.Delete(t.Context(), []string{"a/b/first"})
	require.NoError(t, err)
	require.Equal(t, []string{filepath.Join(dir, "a/b")}, synced)
}

// Every Append is synced, with all its bytes, before it returns.
func TestSyncOnAppend(t *testing.T) {
	b := open(t, t.TempDir())
	var sizes []int64
	b.datasync = func(f *os.File) error {
		info, err := f.Stat()
		sizes = append(sizes, info.Size())
		return errors.Join(err, fdatasync(f))
	}
	w := mustCreate(t, b, "a/b")
	for i := range 3 {
		backendtest.MustAppend(t, w, "12345")
		require.Equal(t, []int64{5, 10, 15}[:i+1], sizes)
	}
}

// System errors reach the caller with the file's path, and nothing is reported as durable.
func TestSyncFails(t *testing.T) {
	dir := t.TempDir()
	b := open(t, dir)
	w := mustCreate(t, b, "a/b")
	backendtest.MustAppend(t, w, "12345")
	b.datasync = func(f *os.File) error { return &fs.PathError{Op: "write", Path: f.Name(), Err: syscall.ENOSPC} }
	err := backendtest.Append(t.Context(), w, "67890")
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.Equal(t, 1, strings.Count(err.Error(), filepath.Join(dir, "a/b")), "paths in %q", err)
	b.datasync = fdatasync
	require.ErrorIs(t, backendtest.Append(t.Context(), w, "67890"), backends.ErrClosed)
	backendtest.WantPrefix(t, b, "a/b", "12345")

	b.sync = func(*os.File) error { return syscall.EIO }
	_, err = b.Create(t.Context(), "a/c")
	require.ErrorIs(t, err, syscall.EIO)
	deleted, err := b.Delete(t.Context(), []string{"a/b"})
	require.ErrorIs(t, err, syscall.EIO)
	require.Empty(t, deleted)
}

// If a disk hangs, every Append returns when its ctx is done, at most maxCalls Appends are in the kernel, and reads and
// closes continue. When the disk recovers, everything is released.
func TestStuckDisk(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, dir)
		var inKernel atomic.Int64
		unblock := make(chan struct{})
		b.datasync = func(*os.File) error {
			inKernel.Add(1)
			<-unblock
			return nil
		}
		for i := range maxCalls + 10 {
			w, start := mustCreate(t, b, fmt.Sprint("a/", i)), time.Now()
			ctx := backendtest.Within(t, time.Second)
			require.ErrorIs(t, backendtest.Append(ctx, w, "12345"), context.DeadlineExceeded)
			require.Equal(t, time.Second, time.Since(start))
			require.ErrorIs(t, backendtest.Append(t.Context(), w, "67890"), backends.ErrClosed)
			backendtest.MustClose(t, w)
		}
		require.EqualValues(t, maxCalls, inKernel.Load())
		backendtest.WantPrefix(t, b, "a/0", "12345")
		close(unblock)
		synctest.Wait()
		require.True(t, b.appends.TryAcquire(maxCalls), "slots are in use after the disk recovered")
	})
}

// A Create that outlives its ctx closes its file.
func TestStuckCreate(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, dir)
		var created *os.File
		unblock := make(chan struct{})
		b.sync = func(f *os.File) error {
			if filepath.Base(f.Name()) == "b" {
				created = f
				<-unblock
			}
			return nil
		}
		_, err := b.Create(backendtest.Within(t, time.Second), "a/b")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		close(unblock)
		synctest.Wait()
		_, err = created.Stat()
		require.ErrorIs(t, err, fs.ErrClosed)
	})
}

func TestSentinels(t *testing.T) {
	b := open(t, t.TempDir())
	for system, want := range map[error]error{
		syscall.EEXIST: backends.ErrExists,
		syscall.ENOENT: backends.ErrNotFound,
		syscall.EACCES: backends.ErrDenied,
		syscall.EPERM:  backends.ErrDenied,
		syscall.EROFS:  backends.ErrDenied,
	} {
		err := b.wrapError("create", "a/b", &fs.PathError{Op: "openat", Path: "a/b", Err: system})
		require.ErrorIs(t, err, want)
		require.ErrorIs(t, err, system)
	}
}
