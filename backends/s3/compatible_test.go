//go:build integration && release

package s3_test

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/s3server"
)

// The tests in this file cover the table of servers in docs/guides/buckets.md.

const serverBucket = s3server.Bucket

func TestConformanceMinIO(t *testing.T) {
	// The older version requires Content-MD5 with DeleteObjects.
	for _, version := range []string{"2024.12.18.13.15.44", s3server.NewestMinIO} {
		t.Run(version, func(t *testing.T) {
			endpoint := startMinIO(t, version)
			require.Empty(t, diagnoseServer(t, endpoint, backends.Problem))
			require.NotContains(t, diagnoseServer(t, endpoint, backends.Warning), "checksums")
			conformance(t, endpoint, serverBucket, func(b backends.Bucket) backends.Bucket { return b })
		})
	}
}

// A real server, with versioning and a lifecycle rule.
func TestDiagnoseMinIO(t *testing.T) {
	endpoint := startMinIO(t, s3server.NewestMinIO)
	o := parse(t, zoneURL(serverBucket, "wal", endpoint))
	findings := s3.Diagnose(within(t, time.Minute), o)
	wantFinding(t, findings, backends.OK, "conditional writes: If-None-Match is enforced")
	wantFinding(t, findings, backends.OK, "versioning: disabled")

	client := s3server.NewClient(endpoint)
	_, err := client.PutBucketVersioning(t.Context(), &sdk.PutBucketVersioningInput{
		Bucket:                  aws.String(serverBucket),
		VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	wantFinding(t, s3.Diagnose(within(t, time.Minute), o), backends.Warning, "versioning: enabled")

	_, err = client.PutBucketLifecycleConfiguration(t.Context(), &sdk.PutBucketLifecycleConfigurationInput{
		Bucket: aws.String(serverBucket),
		LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			ID: aws.String("tidy"), Status: types.ExpirationStatusEnabled,
			Filter:     &types.LifecycleRuleFilter{Prefix: aws.String("")},
			Expiration: &types.LifecycleExpiration{Days: aws.Int32(1)},
		}}},
	})
	require.NoError(t, err)
	wantFinding(t, s3.Diagnose(within(t, time.Minute), o), backends.Problem, `lifecycle: rule "tidy"`)
}

func TestDiagnoseOldMinIO(t *testing.T) {
	endpoint := startMinIO(t, "2024.02.06.21.36.22")
	require.Equal(t, []string{"conditional writes"}, diagnoseServer(t, endpoint, backends.Problem))
}

func TestConformanceSeaweedFS(t *testing.T) {
	ports, err := process.FreePorts(8)
	require.NoError(t, err)
	args := []string{"server", "-s3", "-ip=127.0.0.1", "-dir=" + t.TempDir(), "-master.volumeSizeLimitMB=64", "-s3.port.iceberg=0"}
	for i, service := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, "-"+service+".port="+strconv.Itoa(ports[2*i]), "-"+service+".port.grpc="+strconv.Itoa(ports[2*i+1]))
	}
	environment(t, s3server.AccessKey, s3server.SecretKey)
	endpoint := s3server.Start(t, "seaweedfs=4.18", "weed", net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[0])), args...)
	// In its first seconds, a new server accepts one write and lets the next one hang.
	fixture.Eventually(t, "SeaweedFS accepts writes", func(ctx context.Context) error {
		b, content := open(t, parse(t, zoneURL(serverBucket, "start/"+rand.Text(), endpoint))), make([]byte, 256<<10)
		return errors.Join(backends.Write(ctx, b, "first", content), backends.Write(ctx, b, "second", content))
	})
	require.Empty(t, diagnoseServer(t, endpoint, backends.Problem))
	require.Contains(t, diagnoseServer(t, endpoint, backends.Warning), "checksums")
	// The suite's rule for checksums is the subject of that warning, so the test supplies it.
	conformance(t, endpoint, serverBucket, func(b backends.Bucket) backends.Bucket { return verifying{b} })
}

func startMinIO(t *testing.T, version string) (endpoint string) {
	t.Helper()
	environment(t, s3server.AccessKey, s3server.SecretKey)
	return s3server.StartMinIO(t, version)
}

// diagnoseServer returns the checks of walbridge doctor that end with a verdict.
func diagnoseServer(t *testing.T, endpoint string, verdict backends.Verdict) (checks []string) {
	t.Helper()
	for _, f := range s3.Diagnose(within(t, time.Minute), parse(t, zoneURL(serverBucket, "wal", endpoint))) {
		if f.Verdict == verdict {
			t.Log(f)
			checks = append(checks, f.Check)
		}
	}
	return checks
}

// verifying rejects an Append with a wrong checksum, in place of the server.
type verifying struct{ backends.Bucket }

func (b verifying) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := b.Bucket.Create(ctx, name)
	if err != nil {
		return nil, err
	}
	return verifyingWriter{w}, nil
}

type verifyingWriter struct{ backends.Writer }

func (w verifyingWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	if backends.Checksum(p) != crc {
		return errors.Join(backends.ErrChecksum, w.Close(ctx))
	}
	return w.Writer.Append(ctx, p, crc)
}
