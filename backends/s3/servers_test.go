//go:build integration

package s3_test

import (
	"fmt"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/integration/harness/versitygw"
)

// startVersitygw starts a real server for the test, and builds it if necessary.
func startVersitygw(t *testing.T, buckets ...string) *versitygw.Server {
	t.Helper()
	environment(t, versitygw.AccessKey, versitygw.SecretKey)
	// The first build takes minutes, so only the test binary's own timeout applies.
	_, err := versitygw.Install(t.Context())
	require.NoError(t, err)
	s, err := versitygw.Start(within(t, 30*time.Second), t.TempDir(), buckets...)
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

func zoneURL(bucket, prefix, endpoint string) string {
	return fmt.Sprintf("s3://%s/%s?endpoint=%s", bucket, prefix, url.QueryEscape(endpoint))
}

func TestConformanceVersitygw(t *testing.T) {
	server := startVersitygw(t, "zone-a")
	conformance(t, server.URL(), "zone-a", func(b backends.Bucket) backends.Bucket { return b })
	b := open(t, parse(t, zoneURL("zone-a", "pages", server.URL())))
	backendtest.ListMany(t, b, 1100) // A page has 1000.
}

// conformance runs the suite with one directory of a bucket for each check.
func conformance(t *testing.T, endpoint, bucket string, wrap func(backends.Bucket) backends.Bucket) {
	var n atomic.Int32
	backendtest.Run(t, func(t *testing.T) backends.Bucket {
		return wrap(open(t, parse(t, zoneURL(bucket, fmt.Sprintf("check/%d", n.Add(1)), endpoint))))
	})
}

// A missing bucket must not look like a missing object when a read opens the zone.
func TestOpenRefuses(t *testing.T) {
	server := startVersitygw(t, "zone-a")
	for name, o := range map[string]s3.Options{
		"no bucket":          parse(t, zoneURL("zone-x", "", server.URL())),
		"connection refused": parse(t, zoneURL("zone-a", "", "http://127.0.0.1:1")),
		"no region":          {Bucket: "zone-a"},
		"an odd prefix":      {Bucket: "zone-a", Prefix: "../zone-b", Endpoint: server.URL()},
	} {
		_, err := s3.Open(within(t, time.Second), o)
		require.ErrorContains(t, err, o.Bucket, name)
		require.NotErrorIs(t, err, backends.ErrNotFound, name)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	_, err := s3.Open(within(t, opTimeout), parse(t, zoneURL("zone-a", "", server.URL())))
	require.ErrorIs(t, err, backends.ErrDenied, "a wrong secret")
}
