// Package s3server runs the S3-compatible servers that conda-forge has, for tests.
package s3server

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// Every server has this bucket, and accepts these credentials.
const (
	Bucket    = "zone-a"
	AccessKey = "walbridge"
	SecretKey = "walbridge-secret"
)

// NewestMinIO is the newest tested version of MinIO.
const NewestMinIO = "2025.01.20.14.49.07"

// StartMinIO runs a version of MinIO until the test ends, and returns its URL.
func StartMinIO(t *testing.T, version string) (endpoint string) {
	t.Helper()
	address, err := process.FreeAddress()
	require.NoError(t, err)
	return Start(t, "minio-server="+version, "minio", address, "server", "--address", address, t.TempDir())
}

// Start runs a program of a conda-forge package until the test ends, and returns its URL. The arguments must make it listen
// at the address.
func Start(t *testing.T, condaPackage, program, address string, args ...string) (endpoint string) {
	t.Helper()
	prefix, err := artifact.InstallConda(t.Context(), condaPackage)
	require.NoError(t, err)
	endpoint = "http://" + address
	client := NewClient(endpoint)
	spec := process.Spec{
		Name: program, Path: filepath.Join(prefix, "bin", program), Args: args, Log: filepath.Join(t.TempDir(), "log"),
		Env: []string{
			"MINIO_ROOT_USER=" + AccessKey, "MINIO_ROOT_PASSWORD=" + SecretKey, "MINIO_BROWSER=off", "MINIO_UPDATE=off",
			"AWS_ACCESS_KEY_ID=" + AccessKey, "AWS_SECRET_ACCESS_KEY=" + SecretKey, // For SeaweedFS.
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	server, err := process.Serve(ctx, spec, "it has a bucket", func(ctx context.Context) error {
		_, createErr := client.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: aws.String(Bucket)})
		return createErr
	})
	require.NoError(t, err)
	t.Cleanup(server.Kill)
	return endpoint
}

// NewClient returns a client of a server, which does not retry.
func NewClient(endpoint string) *s3.Client {
	return s3.New(s3.Options{
		BaseEndpoint: &endpoint, UsePathStyle: true, Region: "us-east-1", RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(AccessKey, SecretKey, ""),
	})
}
