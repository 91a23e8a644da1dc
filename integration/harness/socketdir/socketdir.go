// Package socketdir creates temporary directories for tests that use Unix sockets.
package socketdir

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// New returns a directory that is removed when the test passes, and kept with its logs otherwise. Its path is short enough
// for sockets, unlike that of t.TempDir.
func New(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "wal")
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o755)) // Some tests run processes as another user.
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("logs are kept in %s", dir)
			return
		}
		_ = os.RemoveAll(dir)
	})
	return dir
}
