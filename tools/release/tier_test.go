package main

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// scriptStep returns a step that appends its name to .cache/ran, and then runs a shell script.
func scriptStep(name, script string) Step {
	return Step{Name: name, Summary: "a script", Minutes: 1, Command: []string{"sh", "-c", "echo " + name + " >>.cache/ran; " + script}}
}

// newTier returns a tier with these steps, in a new repository with an empty record.
func newTier(t *testing.T, list ...Step) tier {
	t.Helper()
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	repo := repository(t.TempDir())
	writeFile(t, repo, recordFile, "{}")
	writeFile(t, repo, pageFile, "before\n"+tableStart+tableEnd+"after\n")
	writeFile(t, repo, ".gitignore", ".cache")
	writeFile(t, repo, ".cache/ran", "")
	_, err := repo.git("init")
	require.NoError(t, err)
	commitAll(t, repo)
	progress, err := os.Create(repo.path(".cache/progress"))
	require.NoError(t, err)
	t.Cleanup(func() { progress.Close() })
	return tier{repo: repo, steps: list, stdout: io.Discard, progress: progress}
}

func writeFile(t *testing.T, repo repository, name, content string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(repo.path(name)), 0o755))
	require.NoError(t, os.WriteFile(repo.path(name), []byte(content), 0o644))
}

func readFile(t *testing.T, repo repository, name string) string {
	t.Helper()
	content, err := os.ReadFile(repo.path(name))
	require.NoError(t, err)
	return string(content)
}

func commitAll(t *testing.T, repo repository) {
	t.Helper()
	_, err := repo.git("add", ".")
	require.NoError(t, err)
	_, err = repo.git("-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "--message", "change")
	require.NoError(t, err)
}

func recorded(t *testing.T, repo repository, step string) Result {
	t.Helper()
	record, err := repo.readRecord()
	require.NoError(t, err)
	return record[step]
}

func TestRerunRepeatsOnlyFailedSteps(t *testing.T) {
	nightly := scriptStep("nightly", "true")
	nightly.IsNightly = true
	tier := newTier(t, scriptStep("a", "true"), scriptStep("b", "test -e fix"), scriptStep("c", "true"), nightly)
	require.ErrorContains(t, tier.run(t.Context(), options{}), "step b failed")
	require.Equal(t, failed, recorded(t, tier.repo, "b").Verdict)

	writeFile(t, tier.repo, "fix", "")
	commitAll(t, tier.repo)
	require.NoError(t, tier.run(t.Context(), options{}))
	require.NoError(t, tier.run(t.Context(), options{}))
	require.Equal(t, "a\nb\nc\nb\n", readFile(t, tier.repo, ".cache/ran"))
	require.NotEqual(t, recorded(t, tier.repo, "a").Commit, recorded(t, tier.repo, "b").Commit)
	require.False(t, recorded(t, tier.repo, "c").IsDirty, "the record itself must not make the work tree dirty")

	require.NoError(t, tier.reset())
	require.NoError(t, tier.run(t.Context(), options{}))
	require.Equal(t, "a\nb\nc\nb\na\nb\nc\n", readFile(t, tier.repo, ".cache/ran"))
}

func TestNamedStepRunsAgainWithItsSeed(t *testing.T) {
	tier := newTier(t, scriptStep("a", "true"), scriptStep("b", `test "$WALBRIDGE_TIER $WALBRIDGE_SEED" = "release 7"`))
	for range 2 {
		require.NoError(t, tier.run(t.Context(), options{step: "b", seed: new(uint64(7))}))
	}
	require.Equal(t, "b\nb\n", readFile(t, tier.repo, ".cache/ran"))
	require.Regexp(t, "(?s)^before\n.*`a` . a script . not run .*`b` . a script . passed . [0-9a-f]{12} .* 7 .*after\n$",
		readFile(t, tier.repo, pageFile))
}

func TestDirtyWorkTreeIsRecorded(t *testing.T) {
	tier := newTier(t, scriptStep("edits", "touch new"), scriptStep("reverts", "rm new"), scriptStep("clean", "true"))
	require.NoError(t, tier.run(t.Context(), options{}))
	require.True(t, recorded(t, tier.repo, "edits").IsDirty)
	require.True(t, recorded(t, tier.repo, "reverts").IsDirty)
	require.False(t, recorded(t, tier.repo, "clean").IsDirty)
	require.Contains(t, readFile(t, tier.repo, pageFile), " (dirty) |")
}

func TestWaivedStepIsDone(t *testing.T) {
	tier := newTier(t, scriptStep("a", "false"))
	require.ErrorContains(t, tier.waive(options{step: "a"}), "needs a reason")
	require.NoError(t, tier.waive(options{step: "a", reason: "no cgroup|v1"}))
	require.NoError(t, tier.run(t.Context(), options{}))
	require.Empty(t, readFile(t, tier.repo, ".cache/ran"))
	require.Contains(t, readFile(t, tier.repo, pageFile), `| waived: no cgroup\|v1 |`)
}

func TestModifiedAndNightlyRunsAreNotRecorded(t *testing.T) {
	nightly := scriptStep("nightly", "true")
	nightly.IsNightly = true
	tier := newTier(t, Step{Name: "go", Packages: []string{"./p"}, Tests: []string{"TestA"}}, nightly)
	writeFile(t, tier.repo, "Makefile", "test-tools:\n")
	writeFile(t, tier.repo, "tools/gotest", "#!/bin/sh\ntest \"$WALBRIDGE_RUN\" = TestB\n")
	require.NoError(t, os.Chmod(tier.repo.path("tools/gotest"), 0o755))

	require.NoError(t, tier.run(t.Context(), options{step: "go", overrides: overrides{run: "TestB"}}))
	require.NoError(t, tier.run(t.Context(), options{step: "nightly"}))
	require.Equal(t, "{}", readFile(t, tier.repo, recordFile))
}

func TestFailedSetupFailsTheStep(t *testing.T) {
	step := scriptStep("a", "true")
	step.Needs = []string{"missing-target"}
	tier := newTier(t, step)
	require.ErrorContains(t, tier.run(t.Context(), options{}), "step a failed")
	require.Empty(t, readFile(t, tier.repo, ".cache/ran"))
}

// hangingStep exits with status 0 on SIGINT, and leaves a child behind that ignores the signal. Both processes keep the
// FIFO .cache/alive open, so its reader sees the end of the file when they have died.
var hangingStep = scriptStep("hangs", `exec 4>.cache/alive; trap 'exit 0' INT; sleep 600 & echo >&4; wait`)

// awaitHangingStep waits until hangingStep runs. The returned function waits until all its processes have died.
func awaitHangingStep(t *testing.T, repo repository) (awaitDeath func()) {
	t.Helper()
	fifo, err := os.Open(repo.path(".cache/alive"))
	require.NoError(t, err)
	_, err = fifo.Read(make([]byte, 1))
	require.NoError(t, err)
	return func() {
		defer fifo.Close()
		_, err := io.ReadAll(fifo)
		require.NoError(t, err)
	}
}

func TestInterruptedStepIsUnfinished(t *testing.T) {
	tier := newTier(t, scriptStep("a", "true"), hangingStep, scriptStep("c", "true"))
	require.NoError(t, syscall.Mkfifo(tier.repo.path(".cache/alive"), 0o600))
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	result := make(chan error, 1)
	go func() { result <- tier.run(ctx, options{}) }()
	awaitDeath := awaitHangingStep(t, tier.repo)
	require.ErrorContains(t, tier.run(t.Context(), options{}), "already running")

	interrupt()
	require.ErrorContains(t, <-result, "interrupted")
	awaitDeath()
	require.Equal(t, unfinished, recorded(t, tier.repo, "hangs").Verdict)

	tier.steps[1] = scriptStep("hangs", "true")
	require.NoError(t, tier.run(t.Context(), options{}))
	require.Equal(t, "a\nhangs\nhangs\nc\n", readFile(t, tier.repo, ".cache/ran"))
}

// The test runs itself in a child process, which it kills.
func TestKilledRunLeavesNoProcesses(t *testing.T) {
	const repoVariable = "RELEASE_TEST_REPOSITORY"
	if dir := os.Getenv(repoVariable); dir != "" {
		child := tier{repo: repository(dir), steps: []Step{hangingStep}, stdout: io.Discard, progress: os.Stderr}
		require.NoError(t, child.run(t.Context(), options{}))
		return
	}
	repo := newTier(t).repo
	require.NoError(t, syscall.Mkfifo(repo.path(".cache/alive"), 0o600))
	child := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$")
	child.Env = append(os.Environ(), repoVariable+"="+string(repo))
	require.NoError(t, child.Start())
	awaitDeath := awaitHangingStep(t, repo)

	require.NoError(t, child.Process.Kill())
	require.Error(t, child.Wait())
	awaitDeath()
	require.Equal(t, unfinished, recorded(t, repo, "hangs").Verdict)
	lock, err := repo.lock()
	require.NoError(t, err)
	require.NoError(t, lock.Close())
}

func TestPlanRejectsInvalidOptions(t *testing.T) {
	list := []Step{scriptStep("a", ""), scriptStep("b", "")}
	for want, o := range map[string]options{
		`unknown step "c"; the steps are: a, b`: {step: "c"},
		"require STEP":                          {overrides: overrides{rounds: 2}},
		"runs no Go tests":                      {step: "a", overrides: overrides{run: "TestA"}},
	} {
		_, err := plan(list, Record{}, o)
		require.ErrorContains(t, err, want)
	}
}

func TestGoStepCommands(t *testing.T) {
	step := Step{Name: "s", Minutes: 2, Needs: []string{"brokers"}, Packages: []string{"./p"}, Tests: []string{"TestA", "TestB/x"}, Rounds: 3}
	require.Equal(t, "make -s test-tools brokers", strings.Join(step.setupCommand(), " "))
	require.Equal(t, "tools/gotest release-s -count=1 -timeout 36m -p 1 -tags integration,release ./p", strings.Join(step.testCommand(), " "))
	require.Subset(t, step.environment(1, overrides{}), []string{"WALBRIDGE_RUN=^TestA$|^TestB$/x", "WALBRIDGE_ROUNDS=3"})
}

// The nightly workflow derives its jobs from this output.
func TestListAsJSON(t *testing.T) {
	var out strings.Builder
	require.NoError(t, execute(t.Context(), []string{"list", "--nightly", "--output", "json"}, &out))
	var rows []struct{ Step, Verdict string }
	require.NoError(t, json.Unmarshal([]byte(out.String()), &rows))
	require.Len(t, rows, len(steps))
	require.Equal(t, steps[0].Name, rows[0].Step)
	require.NotEmpty(t, rows[0].Verdict)
}
