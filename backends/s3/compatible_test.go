//go:build integration && release

package s3_test

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// The tests in this file cover the table of servers in docs/guides/buckets.md.

const serverBucket, serverKey, serverSecret = "zone-a", "walbridge", "walbridge-secret"

func TestConformanceMinIO(t *testing.T) {
	// The older version requires Content-MD5 with DeleteObjects.
	for _, version := range []string{"2024.12.18.13.15.44", "2025.01.20.14.49.07"} {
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
	endpoint := startMinIO(t, "2025.01.20.14.49.07")
	o := parse(t, zoneURL(serverBucket, "wal", endpoint))
	findings := s3.Diagnose(within(t, time.Minute), o, time.Hour)
	wantFinding(t, findings, backends.OK, "conditional writes: If-None-Match is enforced")
	wantFinding(t, findings, backends.OK, "versioning: disabled")

	client := newServerClient(endpoint)
	_, err := client.PutBucketVersioning(t.Context(), &sdk.PutBucketVersioningInput{
		Bucket:                  aws.String(serverBucket),
		VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	_, err = client.PutBucketLifecycleConfiguration(t.Context(), &sdk.PutBucketLifecycleConfigurationInput{
		Bucket: aws.String(serverBucket),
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
	endpoint := startServer(t, "seaweedfs=4.18", "weed", net.JoinHostPort("127.0.0.1", strconv.Itoa(ports[0])), args...)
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
	address, err := process.FreeAddress()
	require.NoError(t, err)
	return startServer(t, "minio-server="+version, "minio", address, "server", "--address", address, t.TempDir())
}

// startServer runs a program of a conda-forge package until the test ends, and creates serverBucket.
func startServer(t *testing.T, condaPackage, program, address string, args ...string) (endpoint string) {
	t.Helper()
	prefix, err := artifact.InstallConda(t.Context(), condaPackage)
	require.NoError(t, err)
	environment(t, serverKey, serverSecret) // SeaweedFS also reads these keys.
	endpoint = "http://" + address
	client := newServerClient(endpoint)
	spec := process.Spec{
		Name: program, Path: filepath.Join(prefix, "bin", program), Args: args, Log: filepath.Join(t.TempDir(), "log"),
		Env: []string{"MINIO_ROOT_USER=" + serverKey, "MINIO_ROOT_PASSWORD=" + serverSecret, "MINIO_BROWSER=off", "MINIO_UPDATE=off"},
	}
	server, err := process.Serve(within(t, 2*time.Minute), spec, "it has a bucket", func(ctx context.Context) error {
		_, createErr := client.CreateBucket(ctx, &sdk.CreateBucketInput{Bucket: aws.String(serverBucket)})
		return createErr
	})
	require.NoError(t, err)
	t.Cleanup(server.Kill)
	return endpoint
}

func newServerClient(endpoint string) *sdk.Client {
	return sdk.New(sdk.Options{
		BaseEndpoint: &endpoint, UsePathStyle: true, Region: "us-east-1", RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(serverKey, serverSecret, ""),
	})
}

// diagnoseServer returns the checks of walbridge doctor that end with a verdict.
func diagnoseServer(t *testing.T, endpoint string, verdict backends.Verdict) (checks []string) {
	t.Helper()
	for _, f := range s3.Diagnose(within(t, time.Minute), parse(t, zoneURL(serverBucket, "wal", endpoint)), time.Hour) {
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
