package doctor

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/file/filetest"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/server/config"
)

// Only the atomic writes fail, as on a file system without hard links.
func TestAtomicWritesFail(t *testing.T) {
	dir := filetest.Dir(t)
	require.NoError(t, os.WriteFile(filepath.Join(dir, ".staging"), nil, 0o600))
	findings := CheckBucket(t.Context(), config.Default(), config.Zone{Name: "a", URL: "file://" + dir})
	require.Equal(t, 1, CountProblems(findings), findings)
	require.Contains(t, fmt.Sprint(findings), "hard links")
}

func TestArchiveRejectsLargeObjects(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for limit, problems := range map[int64]int{config.MaxCopyBytes: 1, 2 * config.MaxCopyBytes: 0} {
		bucket, err := s3test.Start(s3test.Options{Bucket: "archive"})
		require.NoError(t, err)
		t.Cleanup(bucket.Close)
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.ContentLength > limit {
				_, _ = io.Copy(io.Discard, r.Body)
				w.WriteHeader(http.StatusRequestEntityTooLarge)
				return
			}
			bucket.ServeHTTP(w, r)
		}))
		t.Cleanup(proxy.Close)

		zone := config.Zone{Name: config.ArchiveName, URL: "s3://archive?region=us-east-1&endpoint=" + proxy.URL}
		findings := CheckBucket(t.Context(), config.Default(), zone)
		require.Equal(t, problems, CountProblems(findings), findings)
		require.Contains(t, fmt.Sprint(findings), "33 MiB")
		require.Empty(t, bucket.Keys(), "objects that the check has left")
	}
}
