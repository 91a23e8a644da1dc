package inputfile

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadAcceptsTheLimitButNoMore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	_, err := Read(path, YAML)
	require.ErrorIs(t, err, fs.ErrNotExist)

	require.NoError(t, os.WriteFile(path, make([]byte, YAML), 0o600))
	content, err := Read(path, YAML)
	require.NoError(t, err)
	require.Len(t, content, int(YAML))

	require.NoError(t, os.Truncate(path, int64(YAML)+1))
	_, err = Read(path, YAML)
	require.ErrorContains(t, err, path+" is larger than 64 KiB")
}

func TestReadLimitsInputsWithoutASize(t *testing.T) {
	_, err := Read("/dev/zero", Settings)
	require.ErrorContains(t, err, "/dev/zero is larger than 16 MiB")

	content, err := io.ReadAll(NewReader(strings.NewReader("short"), "the input", YAML))
	require.NoError(t, err)
	require.Equal(t, "short", string(content))
}
