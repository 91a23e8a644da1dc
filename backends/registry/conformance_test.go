package registry_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/file"
	"github.com/walbridge/walbridge/backends/file/filetest"
	"github.com/walbridge/walbridge/backends/registry"
)

// bucketVariable names the environment variable with the URL of the bucket to test. `make test-bucket` sets it.
const bucketVariable = "WALBRIDGE_TEST_BUCKET"

// TestBucketConformance runs the conformance suite on any bucket, by default a temporary directory. It works below a
// new prefix, so the bucket may be in use, and it deletes its objects after each check.
func TestBucketConformance(t *testing.T) {
	bucketURL := os.Getenv(bucketVariable)
	if bucketURL == "" {
		bucketURL = "file://" + filetest.Dir(t)
	}
	require.NoError(t, backends.RedactError(registry.Validate(bucketURL), bucketURL), bucketVariable)
	base, err := url.Parse(bucketURL)
	require.NoError(t, err)
	run := base.JoinPath("walbridge-conformance-" + rand.Text())
	t.Logf("If this test is killed, delete %s", backends.RedactURL(run.String()))
	if run.Scheme == "file" {
		require.DirExists(t, base.Path)
		t.Cleanup(func() { require.NoError(t, os.RemoveAll(run.Path)) })
	}

	checks := 0
	backendtest.Run(t, func(t *testing.T) backends.Bucket {
		checks++
		location := run.JoinPath(fmt.Sprint(checks)) // Each check needs an empty bucket.
		if location.Scheme == "file" {
			require.NoError(t, os.MkdirAll(location.Path, 0o750))
			require.NoError(t, file.Init(location.Path))
		}
		bucket := openForTest(t, location)
		t.Cleanup(func() { deleteAll(t, location) })
		return bucket
	})
}

func openForTest(t *testing.T, location *url.URL) backends.Bucket {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	bucket, err := registry.Open(ctx, location.String(), slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	return bucket
}

// deleteAll uses a client of its own, because the suite has closed the check's client.
func deleteAll(t *testing.T, location *url.URL) {
	bucket := openForTest(t, location)
	defer bucket.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute) // The test's context is done by now.
	defer cancel()
	names, err := backendtest.Names(ctx, bucket, "")
	require.NoError(t, err)
	_, err = bucket.Delete(ctx, names)
	require.NoError(t, err)
	names, err = backendtest.Names(ctx, bucket, "")
	require.NoError(t, err)
	require.Empty(t, names, "objects that remain in %s", backends.RedactURL(location.String()))
}
