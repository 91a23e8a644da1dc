//go:build integration && release

// Package ownbuckets_test is `make test-bucket`, which tests the whole product on the buckets of a daemon's configuration.
//
// The steps run in a child process, whose brokers and daemons end with it. However that process ends, its parent then deletes
// the objects and prints the report.
package ownbuckets_test

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/registry"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/internal/shell"
	"github.com/walbridge/walbridge/server/config"
)

// configVariable names the environment variable with the path of the configuration. `make test-bucket` sets it.
const configVariable = "WALBRIDGE_TEST_CONFIG"

// maxDollars is the announced price of a run. The runs on the fakes check it.
const maxDollars = 0.25

const (
	// dirPrefix begins the name of each run's directory in the buckets.
	dirPrefix = "walbridge-test-"
	// stepsTimeout limits all steps together.
	stepsTimeout = 30 * time.Minute
	cleanUpStep  = "clean up"
)

var (
	deleteFlag = flag.String("delete", "", "only delete this `directory` of a run that was killed")
	dirFlag    = flag.String("dir", "", "for the child process: the run's `directory` in the buckets")
	reportFlag = flag.String("report", "", "for the child process: the `file` of the report")
)

// TestOwnBuckets tests the configuration that configVariable names. Without one, it tests itself on MinIO and on fakes.
func TestOwnBuckets(t *testing.T) {
	configFile := os.Getenv(configVariable)
	if configFile == "" {
		testOnLocalServers(t)
		return
	}
	c, err := config.Load(configFile, registry.Validate)
	require.NoError(t, err)
	const dirPattern = "^" + dirPrefix + "[A-Z0-9]+$"
	switch {
	case *deleteFlag != "":
		require.Regexp(t, dirPattern, *deleteFlag, "-delete needs the directory of a run")
		require.NoError(t, deleteAll(bucketsOf(t, c, *deleteFlag)))
	case *dirFlag != "":
		require.Regexp(t, dirPattern, *dirFlag, "-dir needs the directory of a run") // The steps delete its content.
		r := newRun(t, c, *dirFlag)
		r.report = loadReport(t, *reportFlag)
		r.runSteps(t)
	default:
		supervise(t, c, configFile)
	}
}

// supervise runs the steps in a child process, deletes their objects, and prints the report.
func supervise(t *testing.T, c *config.Config, configFile string) {
	// These signals end only the child. SIGPIPE follows a Ctrl-C if the output goes to tee.
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, stepsTimeout)
	defer cancel()

	binary, err := os.Executable()
	require.NoError(t, err)
	dir := dirPrefix + rand.Text()
	deleteCommand := fmt.Sprintf("%s=%s %s -delete %s", configVariable, shell.Quote(configFile), shell.Quote(binary), dir)
	fmt.Printf("This takes about six minutes, and costs at most $%.2f at list prices.\n", maxDollars)
	fmt.Printf("It works only below one new directory in each bucket, and deletes that. If it is killed, run:\n  %s\n\n", deleteCommand)

	version := checkoutVersion(t)
	r := newRun(t, c, dir)
	reportFile := filepath.Join(t.TempDir(), "report.json")
	newReport(t, reportFile, append(r.steps(), cleanUpStep))
	stepsErr := process.Run(ctx, process.Spec{
		Name: "the steps", Path: binary, Args: []string{"-dir", dir, "-report", reportFile},
		Stdout: os.Stdout, Log: filepath.Join(t.TempDir(), "stderr"),
	})
	signal.Reset(os.Interrupt) // A second Ctrl-C skips the rest.
	if stepsErr != nil {
		t.Error(stepsErr)
	}

	results := loadReport(t, reportFile)
	if unfinished := results.running(); unfinished != nil {
		results.note("%s", earlyEndCause(ctx))
		unfinished.Verdict = failed
	}
	results.step(t, cleanUpStep, func(t *testing.T) { results.requireNoError(t, deleteAll(r.buckets)) })
	if !results.hasPassed(cleanUpStep) {
		fmt.Printf("Objects may remain. To delete them, run:\n  %s\n", deleteCommand)
	}
	results.print(version)
}

// earlyEndCause returns why the child process, which ran with ctx, has ended in the middle of a step.
func earlyEndCause(ctx context.Context) string {
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return "the run has timed out"
	case ctx.Err() != nil:
		return "interrupted"
	}
	return "the test has crashed"
}

// checkoutVersion returns the checkout's version, which is a tag or contains the commit.
func checkoutVersion(t *testing.T) string {
	output, err := exec.Command(fixture.RepoPath(t, "tools/version")).Output()
	if err != nil {
		return "(no git checkout)"
	}
	return strings.TrimSpace(string(output))
}
