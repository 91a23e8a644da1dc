package restore

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"
)

// limitOpenFiles lowers the process's limit for the rest of a test, which must not be parallel.
func limitOpenFiles(t *testing.T, files uint64) {
	var original syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &original))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: files, Max: original.Max}))
	t.Cleanup(func() { require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &original)) })
}

func TestReopenedFileIsReadBack(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	require.NoError(t, err)
	defer root.Close()
	file, err := activeFiles{open: semaphore.NewWeighted(0)}.create(root, "segment")
	require.NoError(t, err)
	for _, text := range []string{"first ", "second"} {
		_, err = file.Write([]byte(text))
		require.NoError(t, err)
	}
	require.NoError(t, file.Finish())
	content, err := root.ReadFile("segment")
	require.NoError(t, err)
	require.Equal(t, "first second", string(content))

	require.NoError(t, root.WriteFile("segment", make([]byte, len(content)), 0o600)) // As after a failed writeback.
	require.ErrorContains(t, file.Finish(), "does not have the bytes that were written")
}
