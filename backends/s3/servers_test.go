//go:build integration

package s3_test

import (
	"context"
	"fmt"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/integration/harness/s3mock"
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

func startS3Mock(t *testing.T, bucket string) *s3mock.Server {
	t.Helper()
	environment(t, "any", "any")
	_, err := s3mock.Install(t.Context())
	require.NoError(t, err)
	s, err := s3mock.Start(within(t, 2*time.Minute), t.TempDir(), bucket)
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

func TestConformanceS3Mock(t *testing.T) {
	server := startS3Mock(t, "zone-b")
	// S3Mock checks for an existing object and stores the new one in two steps, so allow only one at a time.
	var one sync.Mutex
	conformance(t, server.URL(), "zone-b", func(b backends.Bucket) backends.Bucket { return &serialized{b, &one} })
}

// serialized appends to one object at a time.
type serialized struct {
	backends.Bucket
	one *sync.Mutex
}

func (b *serialized) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := b.Bucket.Create(ctx, name)
	if err != nil {
		return nil, err
	}
	return &serializedWriter{w, b.one}, nil
}

type serializedWriter struct {
	backends.Writer
	one *sync.Mutex
}

func (w *serializedWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	w.one.Lock()
	defer w.one.Unlock()
	return w.Writer.Append(ctx, p, crc)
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

// A real server, with versioning and a rule.
func TestDiagnoseS3Mock(t *testing.T) {
	server := startS3Mock(t, "zone-b")
	o := parse(t, zoneURL("zone-b", "wal", server.URL()))
	findings := s3.Diagnose(within(t, time.Minute), o, time.Hour)
	wantFinding(t, findings, backends.OK, "conditional writes: If-None-Match is enforced")
	wantFinding(t, findings, backends.OK, "versioning: disabled")

	client := sdk.New(sdk.Options{
		BaseEndpoint: aws.String(server.URL()), UsePathStyle: true, Region: "us-east-1",
		Credentials: credentials.NewStaticCredentialsProvider("any", "any", ""),
	})
	_, err := client.PutBucketVersioning(t.Context(), &sdk.PutBucketVersioningInput{
		Bucket:                  aws.String("zone-b"),
		VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	_, err = client.PutBucketLifecycleConfiguration(t.Context(), &sdk.PutBucketLifecycleConfigurationInput{
		Bucket: aws.String("zone-b"),
		LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			ID: aws.String("tidy"), Status: types.ExpirationStatusEnabled,
			Filter:     &types.LifecycleRuleFilter{Prefix: aws.String("")},
			Expiration: &types.LifecycleExpiration{Days: aws.Int32(1)},
		}}},
	})
	require.NoError(t, err)
	wantFinding(t, s3.Diagnose(within(t, time.Minute), o, time.Hour), backends.Warning, "versioning: enabled")
	wantFinding(t, s3.Diagnose(within(t, time.Minute), o, 48*time.Hour), backends.Problem, `lifecycle: rule "tidy"`)
}
