package file

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
)

// Opening a named pipe blocks, like a dead NFS server; ReadAt returns anyway.
func TestStuckRead(t *testing.T) {
	dir := t.TempDir()
	pipe := filepath.Join(dir, "pipe")
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	b := open(t, dir)
	ctx := backendtest.Within(t, 20*time.Millisecond)
	require.ErrorIs(t, b.ReadAt(ctx, "pipe", make([]byte, 1), 0), context.DeadlineExceeded)
	w, err := os.OpenFile(pipe, os.O_RDWR, 0)
	require.NoError(t, err)
	defer w.Close()
	require.ErrorIs(t, b.ReadAt(t.Context(), "pipe", make([]byte, 1), 0), backends.ErrNotFound, "ReadAt of a pipe")
	require.Empty(t, list(t, b), "a named pipe is not an object")
}
