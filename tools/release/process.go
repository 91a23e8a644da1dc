package main

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// watchdog is a shell script that runs its arguments, and kills their whole process group when descriptor 3 reaches the
// end of its file. Only this program holds the other end of that pipe, so the group is also killed if this program dies
// of SIGKILL. The kernel then kills the brokers and daemons of the tests; see integration/harness/process.
const watchdog = `(read -r _ <&3; kill -s KILL 0) >/dev/null 2>&1 &
exec "$@" 3<&-`

// interruptTimeout is how long a command may take to exit after SIGINT, before it is killed.
const interruptTimeout = 10 * time.Second

// runCommand runs a command in its own process group, with additional environment variables. It interrupts the command if
// ctx is canceled. When it returns, all remaining processes of the group are killed.
func runCommand(ctx context.Context, dir string, command, env []string, log *os.File) error {
	reader, writer, err := os.Pipe()
	if err != nil {
		return err
	}
	defer reader.Close()
	defer writer.Close()

	cmd := exec.CommandContext(ctx, "sh", slices.Concat([]string{"-c", watchdog, "sh"}, command)...)
	cmd.Dir = dir
	cmd.Env = append(slices.DeleteFunc(os.Environ(), isMakeVariable), env...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.ExtraFiles = []*os.File{reader}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = interruptTimeout
	if err := cmd.Start(); err != nil {
		return err
	}
	err = cmd.Wait()
	// An early SIGINT can kill the watchdog, before its shell ignores the signal. An error means that the group is empty.
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	return err
}

// isMakeVariable reports whether an environment entry would pass the command line of `make test-release` on to the make
// commands of a step.
func isMakeVariable(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	return name == "MAKEFLAGS" || name == "MAKELEVEL" || name == "MFLAGS"
}
