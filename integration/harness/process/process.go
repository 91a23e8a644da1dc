// Package process runs child processes for integration tests. Each has its own process group and writes its output to a
// file, and none outlives this process.
package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"
)

// Spec describes a process to start.
type Spec struct {
	// Name is the process's name in errors.
	Name string
	Path string
	Args []string
	// Env is added to the environment.
	Env []string
	// Dir is the working directory. Default: that of the caller.
	Dir string
	// Log is the file to append standard output and standard error to.
	Log string
	// Stdin, if set, is the standard input.
	Stdin io.Reader
	// Stdout, if set, gets the standard output instead.
	Stdout io.Writer
	// Enter, if set, is called on the thread that starts the process, to move it to another network namespace.
	Enter func() error
}

// Process is a started child process. All methods are safe for concurrent use.
type Process struct {
	spec    Spec
	cmd     *exec.Cmd
	exited  chan struct{}
	waitErr error
}

// Start starts the process. On Linux it is killed when this process dies.
func Start(spec Spec) (*Process, error) {
	log, err := os.OpenFile(spec.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("%s: log: %w", spec.Name, err)
	}
	defer log.Close()
	cmd := exec.Command(spec.Path, spec.Args...)
	cmd.Dir = spec.Dir
	cmd.Env = append(os.Environ(), spec.Env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = spec.Stdin, log, log
	if spec.Stdout != nil {
		cmd.Stdout = spec.Stdout
	}
	cmd.SysProcAttr = attr()
	p := &Process{spec: spec, cmd: cmd, exited: make(chan struct{})}
	started := make(chan error)
	go p.run(started)
	if err := <-started; err != nil {
		return nil, fmt.Errorf("%s: start: %w", spec.Name, err)
	}
	return p, nil
}

// Run starts the process and calls [Process.Wait].
func Run(ctx context.Context, spec Spec) error {
	p, err := Start(spec)
	if err != nil {
		return err
	}
	return p.Wait(ctx)
}

// Serve starts the process and calls [Process.Await]. If that fails, it kills the process.
func Serve(ctx context.Context, spec Spec, condition string, ready func(context.Context) error) (*Process, error) {
	p, err := Start(spec)
	if err != nil {
		return nil, err
	}
	if err := p.Await(ctx, condition, ready); err != nil {
		p.Kill()
		return nil, err
	}
	return p, nil
}

// run starts the child and waits for it on one thread, since Pdeathsig fires when the thread that forked exits.
func (p *Process) run(started chan<- error) {
	runtime.LockOSThread()
	var err error
	if p.spec.Enter == nil {
		defer runtime.UnlockOSThread()
	} else {
		err = p.spec.Enter() // The thread stays locked, so it exits with this goroutine.
	}
	if err == nil {
		err = p.cmd.Start()
	}
	started <- err
	if err != nil {
		return
	}
	p.waitErr = p.cmd.Wait()
	close(p.exited)
}

// ExitErr returns nil while the process is running, and afterwards its exit status and the tail of its log.
func (p *Process) ExitErr() error {
	select {
	case <-p.exited:
		return p.exitError()
	default:
		return nil
	}
}

func (p *Process) PID() int { return p.cmd.Process.Pid }

// LogFile returns the file that has the process's output.
func (p *Process) LogFile() string { return p.spec.Log }

// Wait waits until the process exits. If the exit status is not 0, the error includes the tail of the log. If ctx is
// done first, Wait kills the process.
func (p *Process) Wait(ctx context.Context) error {
	select {
	case <-p.exited:
		if p.waitErr != nil {
			return p.exitError()
		}
		return nil
	case <-ctx.Done():
		p.Kill()
		return fmt.Errorf("%s: %w", p.spec.Name, context.Cause(ctx))
	}
}

// Await calls ready until it returns nil. It fails if the process exits or ctx is done. Each call of ready has a
// one-second timeout.
func (p *Process) Await(ctx context.Context, condition string, ready func(context.Context) error) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		err := ready(attempt)
		cancel()
		if err == nil {
			return nil
		}
		select {
		case <-p.exited:
			return fmt.Errorf("wait until %s: %w", condition, p.exitError())
		case <-ctx.Done():
			return fmt.Errorf("%s: wait until %s: %w, last: %w\n%s",
				p.spec.Name, condition, context.Cause(ctx), err, tail(p.spec.Log))
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Stop sends SIGTERM and waits until the process has exited. It accepts exit status 0, and 143, with which a JVM exits
// on SIGTERM. If ctx is done first, Stop kills the process and fails.
func (p *Process) Stop(ctx context.Context) error {
	if err := p.signal(syscall.SIGTERM); err != nil {
		return p.exitError()
	}
	err := p.Wait(ctx)
	if p.cmd.ProcessState != nil && p.cmd.ProcessState.ExitCode() == 128+int(syscall.SIGTERM) {
		return nil
	}
	return err
}

// Kill sends SIGKILL to the process group, and waits until the process has exited.
func (p *Process) Kill() {
	_ = p.signal(syscall.SIGKILL) // an error means that it has already exited
	<-p.exited
}

// Pause stops the process group with SIGSTOP, until Resume.
func (p *Process) Pause() error { return p.sendSignal(syscall.SIGSTOP) }

// Resume continues a paused process.
func (p *Process) Resume() error { return p.sendSignal(syscall.SIGCONT) }

func (p *Process) sendSignal(sig syscall.Signal) error {
	if err := p.signal(sig); err != nil {
		return fmt.Errorf("%s: %v: %w", p.spec.Name, sig, err)
	}
	return nil
}

// signal signals the process group. It fails if the process has already been reaped, since its PID may be reused.
func (p *Process) signal(sig syscall.Signal) error {
	select {
	case <-p.exited:
		return os.ErrProcessDone
	default:
		return syscall.Kill(-p.cmd.Process.Pid, sig)
	}
}

// exitError returns the exit status and the tail of the log.
func (p *Process) exitError() error {
	err := p.waitErr
	if err == nil {
		err = errors.New("exit status 0")
	}
	return fmt.Errorf("%s exited: %w; tail of %s:\n%s", p.spec.Name, err, p.spec.Log, tail(p.spec.Log))
}
