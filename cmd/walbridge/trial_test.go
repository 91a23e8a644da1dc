package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	ossignal "os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/file/filetest"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/command/trial"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/report/plan/relaycost"
)

// These tests run in real time, so they assert only lower bounds on latencies. Package trial asserts exact latencies
// in virtual time.

const (
	injectedPut = 20 * time.Millisecond
	injectedGet = 10 * time.Millisecond
	// daemonObject shares the bucket with the trial, and must survive it.
	daemonObject = "cluster/1/object"
)

// trialStore is a bucket for a trial. Every private name in its configuration contains "hush".
type trialStore struct {
	config string
	bucket backends.Bucket
}

func newTrialStore(t *testing.T, bucketURL string) trialStore {
	t.Helper()
	bucket, err := registry.Open(t.Context(), bucketURL, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, bucket.Close()) })
	require.NoError(t, backends.Write(t.Context(), bucket, daemonObject, []byte{1}))
	// The highest latency target gives the longest timeouts, so that a slow machine relays records too.
	config := fmt.Sprintf("{cluster_id: hush, relay: {latency_target: 500ms}, zones: [{name: hush, url: %q}]}", bucketURL)
	return trialStore{config: writeFile(t, config), bucket: bucket}
}

func (s trialStore) args(duration string) []string {
	return []string{"trial", "--config", s.config, "--rate", "1", "--for", duration, "--output", "json"}
}

func (s trialStore) objects(t *testing.T) []string {
	t.Helper()
	var names []string
	for object, err := range s.bucket.List(t.Context(), "") {
		require.NoError(t, err)
		names = append(names, object.Name)
	}
	return names
}

// awaitLoad waits until the relay has written records, and returns the trial's directory.
func (s trialStore) awaitLoad(t *testing.T) (dir string) {
	t.Helper()
	require.NoError(t, await.Until(t.Context(), time.Minute, "the relay writes", func(ctx context.Context) error {
		for object, err := range s.bucket.List(ctx, "") {
			if err != nil {
				return err
			}
			isOfLeader := strings.HasPrefix(object.Name, trial.DirPrefix) && strings.Contains(object.Name, "/0/")
			// A pre-warmed object is empty, and a listing's size may be stale.
			if isOfLeader && s.bucket.ReadAt(ctx, object.Name, make([]byte, 1), 0) == nil {
				dir, _, _ = strings.Cut(object.Name, "/")
				return nil
			}
		}
		return backends.ErrNotFound
	}))
	return dir
}

// trialJSON holds the fields of the report that the tests inspect.
type trialJSON struct {
	Outcome trial.Outcome
	Load    *trial.Load
	Errors  []trial.ErrorCount
}

// verify requires that a trial has left no object and has printed no identifier, and returns its report.
func (s trialStore) verify(t *testing.T, stdout string) trialJSON {
	t.Helper()
	require.Equal(t, []string{daemonObject}, s.objects(t))
	host, err := os.Hostname()
	require.NoError(t, err)
	for _, identifier := range []string{"hush", "127.0.0.1", "://", "/", `"` + host + `"`, trial.DirPrefix, s3test.AccessKey} {
		require.NotContains(t, stdout, identifier)
	}
	var report trialJSON
	require.NoError(t, json.Unmarshal([]byte(stdout), &report), stdout)
	return report
}

// complete runs a whole trial, and returns its report.
func (s trialStore) complete(t *testing.T) trialJSON {
	t.Helper()
	code, stdout, stderr := walbridge(t, s.args("1s")...)
	require.Equal(t, exitOK, code, "%s%s", stdout, stderr)
	require.Regexp(t, `^The trial writes .*\nEstimated cost: \$`, stderr)
	require.NotContains(t, stderr, "checking", "a pipe gets no progress")
	report := s.verify(t, stdout)
	require.Less(t, report.Load.InlineShare, 1.0)
	var measured relaycost.Latencies
	require.NoError(t, measured.Load(writeFile(t, stdout)))
	return report
}

// interrupt starts a long trial, calls onLoad once it writes, then cancels it, and returns its report.
func (s trialStore) interrupt(t *testing.T, onLoad func()) trialJSON {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var stdout, stderr bytes.Buffer
	code := make(chan int, 1)
	go func() { code <- run(ctx, s.args("1h"), &stdout, &stderr) }()
	s.awaitLoad(t)
	onLoad()
	cancel()
	require.Equal(t, exitFailed, <-code, stderr.String())
	report := s.verify(t, stdout.String())
	require.Equal(t, trial.Interrupted, report.Outcome)
	return report
}

func requireInjectedLatencies(t *testing.T, load *trial.Load) {
	t.Helper()
	const resolution = 0.99 // of the trial's histograms
	require.GreaterOrEqual(t, load.Put.P50, resolution*float64(injectedPut.Milliseconds()))
	require.GreaterOrEqual(t, load.Get.P50, resolution*float64(injectedGet.Milliseconds()))
	require.GreaterOrEqual(t, load.Delay.Max, resolution*float64((injectedPut+injectedGet).Milliseconds()))
}

func setAWSKeys(t *testing.T, accessKey, secretKey string) {
	t.Setenv("AWS_ACCESS_KEY_ID", accessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
}

// awaitCondition polls until isMet reports true.
func awaitCondition(t *testing.T, what string, isMet func() bool) {
	t.Helper()
	require.NoError(t, await.Until(t.Context(), time.Minute, what, func(context.Context) error {
		if !isMet() {
			return backends.ErrNotFound
		}
		return nil
	}))
}

func TestTrial(t *testing.T) {
	t.Run("S3 Express", func(t *testing.T) {
		setAWSKeys(t, s3test.AccessKey, s3test.SecretKey)
		server, err := s3test.Start(s3test.Options{
			Bucket:      "hush--use1-az4--x-s3",
			Profile:     latency.Profile{Put: latency.Model{Base: injectedPut}, Get: latency.Model{Base: injectedGet}},
			OnViolation: t.Errorf,
		})
		require.NoError(t, err)
		t.Cleanup(server.Close)
		store := newTrialStore(t, fmt.Sprintf("s3://%s/hush?region=%s&endpoint=%s", server.Bucket(), s3test.Region, server.URL()))

		requireInjectedLatencies(t, store.complete(t).Load)

		report := store.interrupt(t, func() {
			// The backend does not retry this error, so each failed request reaches the report.
			server.Inject(s3test.Fault{Op: s3test.PutObject, Kind: s3test.Moved, Times: -1})
			before := server.Calls(s3test.PutObject)
			awaitCondition(t, "writes fail", func() bool { return server.Calls(s3test.PutObject) > before+5 })
		})
		require.Contains(t, fmt.Sprint(report.Errors), "put other, HTTP 301, PermanentRedirect")

		server.Heal()
		server.Inject(s3test.Fault{Op: s3test.PutObject, Kind: s3test.NoCondition, Times: -1})
		stdout := expect(t, exitFailed, "problem  zone hush: conditional writes", store.args("1s")...)
		require.Equal(t, trial.CheckFailed, store.verify(t, stdout).Outcome)
	})

	t.Run("GCS Rapid", func(t *testing.T) {
		server, err := gcstest.Start(gcstest.Options{
			Zonal:   []string{"hush"},
			Latency: gcstest.Latency{Append: latency.Model{Base: injectedPut}, Read: latency.Model{Base: injectedGet}},
		})
		require.NoError(t, err)
		t.Cleanup(server.Stop)
		t.Setenv("STORAGE_EMULATOR_HOST_GRPC", server.Address())
		store := newTrialStore(t, "gs://hush/hush?mode=zonal")

		requireInjectedLatencies(t, store.complete(t).Load)

		store.interrupt(t, func() {
			before := server.Count(gcstest.Append)
			server.Inject(gcstest.Append, gcstest.Fault{Applied: true, Code: codes.PermissionDenied})
			awaitCondition(t, "a write fails", func() bool { return server.Count(gcstest.Append) > before+2 })
		})
	})
}

// trialArgsVariable makes TestTrialSignals run as the walbridge command, with the newline-separated arguments in it.
const trialArgsVariable = "WALBRIDGE_TEST_TRIAL_ARGS"

func TestTrialSignals(t *testing.T) {
	if args := os.Getenv(trialArgsVariable); args != "" {
		os.Args = append([]string{"walbridge"}, strings.Split(args, "\n")...)
		main()
	}
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGKILL} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			store := newTrialStore(t, "file://"+filetest.Dir(t))
			reader, writer, err := os.Pipe()
			require.NoError(t, err)
			defer writer.Close()
			// A child inherits ignored signals, as under nohup, but gets the default action for those that this process handles.
			handled := make(chan os.Signal, 1)
			ossignal.Notify(handled, syscall.SIGINT, syscall.SIGHUP)
			defer ossignal.Stop(handled)
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestTrialSignals$")
			child.Env = append(os.Environ(), trialArgsVariable+"="+strings.Join(store.args("1h"), "\n"))
			child.Stdout = writer
			child.Stderr = writer
			require.NoError(t, child.Start())
			dir := store.awaitLoad(t)

			require.NoError(t, reader.Close()) // From now on, the child's output goes to a closed pipe.
			require.NoError(t, child.Process.Signal(signal))
			require.Error(t, child.Wait())
			if signal == syscall.SIGKILL {
				require.Greater(t, len(store.objects(t)), 1)
				expect(t, exitOK, "Deleted", "trial", "--config", store.config, "--delete", dir)
			} else {
				require.Equal(t, exitFailed, child.ProcessState.ExitCode(), "the process was not ended by a signal")
			}
			require.Equal(t, []string{daemonObject}, store.objects(t))
		})
	}
}

func TestTrialRejectsEmptyDelete(t *testing.T) {
	expect(t, exitUsage, `--delete "": must be the directory of a trial`,
		"trial", "--bucket", "file://"+t.TempDir(), "--for", "1s", "--delete", "")
}
