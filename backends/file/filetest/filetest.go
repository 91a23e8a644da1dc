// Package filetest creates file buckets for tests.
package filetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/file"
)

// Dir returns the directory of an empty bucket, which is removed when the test ends.
func Dir(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, file.Init(dir))
	return dir
}
