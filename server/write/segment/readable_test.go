package segment

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadable(t *testing.T) {
	logs := NewLogs(cluster, broker)
	ours, others, looped := newLogDir(t, cluster, broker), newLogDir(t, cluster, broker+1), newLogDir(t, cluster, broker)
	for _, dir := range []string{ours, looped} {
		segmentIn(t, dir, "orders", 3, []byte("batches"))
	}
	require.NoError(t, os.Mkdir(filepath.Join(ours, "empty-0"), 0o700))
	// Not even root can open a link to itself.
	segment := segmentIn(t, looped, "clicks", 0)
	require.NoError(t, os.Remove(segment))
	require.NoError(t, os.Symlink(filepath.Base(segment), segment))
	require.NoError(t, logs.Readable(ours))
	for dir, want := range map[string]string{others: "names broker", looped: "clicks-0/", "/nonexistent": "no such file"} {
		require.ErrorContains(t, logs.Readable(dir), want)
	}
}
