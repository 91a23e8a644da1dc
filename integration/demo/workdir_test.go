package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLockWorkDirPreservesUnrelatedFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "unrelated")
	require.NoError(t, os.WriteFile(file, nil, 0o644))
	_, _, err := lockWorkDir(filepath.Dir(file))
	require.ErrorContains(t, err, "is not empty")
	require.FileExists(t, file)
}
