//go:build integration && release

package ownbuckets_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/s3server"
	"github.com/walbridge/walbridge/server/config"
)

// account is a part of every bucket's URL, which the report must not have.
const account = "acct111122223333"

// testOnLocalServers runs this test's binary as `make test-bucket` does, on buckets that have other objects.
func testOnLocalServers(t *testing.T) {
	process.RaisePriority() // Otherwise the brokers would have a higher priority than the servers.
	t.Run("archive denies access", func(t *testing.T) {
		express := startExpress(t)
		express.archive.Inject(s3test.Fault{Op: s3test.PutObject, Kind: s3test.Denied, Times: -1})
		report, err := runCommand(t, express.configFile)
		require.Error(t, err)
		require.Regexp(t, `(?m)^FAILED +archive \(s3\).* access denied$`, report)
		require.Equal(t, 1, strings.Count(report, failed))
	})

	t.Run("S3 Express", func(t *testing.T) {
		const highestRequestPrice = 0.005 / 1000 // That of a write to S3 Standard, in dollars.
		express := startExpress(t)
		requireSuccess(t, express.configFile)
		t.Logf("%d requests", express.requests.Load())
		require.Less(t, float64(express.requests.Load())*highestRequestPrice, maxDollars)
	})

	t.Run("GCS Rapid", func(t *testing.T) {
		zones := []string{account + "-a", account + "-b", account + "-c"}
		server, err := gcstest.Start(gcstest.Options{
			Zonal: zones, Regional: []string{account}, Latency: gcstest.Rapid, SizeLag: time.Hour, FencedCode: codes.FailedPrecondition,
		})
		require.NoError(t, err)
		t.Cleanup(server.Stop)
		t.Setenv("STORAGE_EMULATOR_HOST_GRPC", server.Address())
		requireSuccess(t, writeConfig(t, "gs://"+account, "gs://"+zones[0], "gs://"+zones[1], "gs://"+zones[2]))
	})

	t.Run("MinIO", func(t *testing.T) {
		endpoint := s3server.StartMinIO(t, s3server.NewestMinIO)
		t.Setenv("AWS_ACCESS_KEY_ID", s3server.AccessKey)
		t.Setenv("AWS_SECRET_ACCESS_KEY", s3server.SecretKey)
		_, err := s3server.NewClient(endpoint).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new(account)})
		require.NoError(t, err)
		requireSuccess(t, writeConfig(t, s3URL(account, endpoint), s3URL(s3server.Bucket+"/"+account, endpoint)))
	})
}

func s3URL(location, endpoint string) string {
	return fmt.Sprintf("s3://%s?region=%s&endpoint=%s", location, s3test.Region, endpoint)
}

// fakeExpress is three directory buckets and an archive.
type fakeExpress struct {
	configFile string
	archive    *s3test.Server
	requests   atomic.Int64
}

func startExpress(t *testing.T) *fakeExpress {
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	express := &fakeExpress{}
	start := func(name string, profile latency.Profile) *s3test.Server {
		count := func(string, time.Time, time.Time) { express.requests.Add(1) }
		server, err := s3test.Start(s3test.Options{Bucket: name, Profile: profile, Observe: count, OnViolation: t.Errorf})
		require.NoError(t, err)
		t.Cleanup(server.Close)
		return server
	}
	var zones []string
	for i := range 3 {
		server := start(fmt.Sprintf("%s--use1-az%d--x-s3", account, i+1), latency.Express)
		zones = append(zones, s3URL(server.Bucket(), server.URL()))
	}
	express.archive = start(account, latency.Standard)
	express.configFile = writeConfig(t, s3URL(account, express.archive.URL()), zones...)
	return express
}

func writeConfig(t *testing.T, archive string, zones ...string) (path string) {
	yaml := fmt.Sprintf("archive: %q\nzones:\n", archive)
	for i, url := range zones {
		yaml += fmt.Sprintf("  - {name: %s-%d, url: %q}\n", account, i, url)
	}
	return fixture.TempFile(t, yaml)
}

// requireSuccess requires every step to pass, and the buckets to be as before.
func requireSuccess(t *testing.T, configFile string) {
	const otherObject = "production/object"
	c, err := config.Load(configFile, registry.Validate)
	require.NoError(t, err)
	buckets := bucketsOf(t, c, "")
	for _, b := range buckets {
		client, openErr := b.open(t.Context())
		require.NoError(t, openErr)
		backendtest.Put(t, client, otherObject, "content")
		require.NoError(t, client.Close())
	}

	report, err := runCommand(t, configFile)
	require.NoError(t, err)
	require.NotContains(t, report, skipped)
	require.Regexp(t, `(?m)^ok +replay of a deleted topic`, report)
	for _, b := range buckets {
		client, err := b.open(t.Context())
		require.NoError(t, err)
		names, err := backendtest.Names(t.Context(), client, "")
		require.NoError(t, err)
		require.Equal(t, []string{otherObject}, names, b.label)
		require.NoError(t, client.Close())
	}
}

// runCommand returns the report of a run, and its exit status.
func runCommand(t *testing.T, configFile string) (report string, err error) {
	command := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestOwnBuckets$", "-test.timeout", "20m")
	command.Env = append(os.Environ(), configVariable+"="+configFile)
	output, err := command.CombinedOutput()
	t.Logf("%s", output)
	require.True(t, strings.HasPrefix(string(output), "This takes about"), "the duration and the price come first")
	_, report, _ = strings.Cut(string(output), reportStart)
	report, _, hasEnd := strings.Cut(report, reportEnd)
	require.True(t, hasEnd)
	require.NotContains(t, report, account)
	return report, err
}
