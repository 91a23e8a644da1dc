package process_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/process"
)

// start runs a shell script and returns when it has printed its first line.
func start(t *testing.T, script string) *process.Process {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	p, err := process.Start(process.Spec{Name: "child", Path: "/bin/sh", Args: []string{"-c", script}, Log: log})
	require.NoError(t, err)
	t.Cleanup(p.Kill)
	eventually(t, "it has printed a line", func() bool {
		b, _ := os.ReadFile(log)
		return len(b) > 0
	})
	return p
}

func TestExitErrorIncludesLogTail(t *testing.T) {
	p := start(t, "for i in $(seq 100); do echo line $i; done; echo broken >&2; exit 3")
	err := p.Await(t.Context(), "it is ready", func(context.Context) error { return errors.New("not yet") })
	for _, want := range []string{"child exited", "exit status 3", "line 100\n    broken"} {
		require.ErrorContains(t, err, want)
	}
	require.NotContains(t, err.Error(), "line 50\n", "more than the tail of the log")
	require.Error(t, p.ExitErr())
}

func TestAwaitHonorsContext(t *testing.T) {
	p := start(t, "echo starting; sleep 60")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	notYet := errors.New("not yet")
	err := p.Await(ctx, "it is ready", func(context.Context) error { return notYet })
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.ErrorIs(t, err, notYet)
	require.NoError(t, p.ExitErr(), "Await killed the process")
}

func TestStop(t *testing.T) {
	p := start(t, `trap 'exit 0' TERM; echo up; while :; do sleep 0.01; done`)
	require.NoError(t, p.Stop(t.Context()))
}

func TestStopKillsOnTimeout(t *testing.T) {
	p := start(t, `trap '' TERM; echo up; while :; do sleep 0.01; done`)
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, p.Stop(ctx), context.DeadlineExceeded)
	require.Error(t, p.ExitErr(), "the process is still running")
}

func TestKillKillsTheWholeGroup(t *testing.T) {
	var out bytes.Buffer
	p, err := process.Start(process.Spec{
		Name: "child", Path: "/bin/sh", Args: []string{"-c", "sleep 60 & wait"},
		Log: filepath.Join(t.TempDir(), "log"), Stdout: &out,
	})
	require.NoError(t, err)
	// Kill waits for EOF on stdout, which the grandchild keeps open.
	kill := func() bool { p.Kill(); return true }
	require.Eventually(t, kill, 10*time.Second, time.Millisecond, "the grandchild still runs")
}

// If a process is killed, its child is killed, too. This test starts itself as that process.
func TestChildDiesWithParent(t *testing.T) {
	const role = "WALBRIDGE_PROCESS_TEST_LOG"
	if log := os.Getenv(role); log != "" {
		_, _ = process.Start(process.Spec{
			Name: "child", Path: "/bin/sh", Args: []string{"-c", "echo $$; exec sleep 60"}, Log: log,
		})
		select {}
	}
	log := filepath.Join(t.TempDir(), "log")
	parent := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$")
	parent.Env = append(os.Environ(), role+"="+log)
	require.NoError(t, parent.Start())
	var child int
	eventually(t, "the child runs", func() bool {
		b, _ := os.ReadFile(log)
		child, _ = strconv.Atoi(strings.TrimSpace(string(b)))
		return child != 0
	})
	require.NoError(t, parent.Process.Kill())
	_ = parent.Wait()
	eventually(t, "the child is gone", func() bool { return hasExited(child) })
}

// hasExited reports whether a process has exited; an orphan may stay a zombie if init does not wait for it.
func hasExited(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err != nil || strings.Contains(string(stat), ") Z ")
}

func eventually(t *testing.T, condition string, check func() bool) {
	t.Helper()
	require.Eventually(t, check, time.Minute, 5*time.Millisecond, condition)
}
