package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/internal/sleep"
)

// trial is the scope of a measurement. As in a test, require aborts it, and its resources are released when it ends.
// Only the goroutine that runs the trial may call its methods.
type trial struct {
	ctx      context.Context
	err      error
	cleanups []func() error
}

// runTrial runs f and then its cleanups, in reverse order. It returns all their errors.
func runTrial[R any](ctx context.Context, f func(*trial) R) (result R, err error) {
	t, done := &trial{ctx: ctx}, make(chan struct{})
	go func() {
		defer close(done)
		result = f(t)
	}()
	<-done
	for _, cleanup := range slices.Backward(t.cleanups) {
		t.err = errors.Join(t.err, cleanup())
	}
	return result, t.err
}

// scope runs f in a nested trial, whose resources are released when f returns. If f aborts, so does t.
func (t *trial) scope(f func(*trial)) {
	returned, err := runTrial(t.ctx, func(nested *trial) bool {
		f(nested)
		return true
	})
	if t.err = errors.Join(t.err, err); !returned {
		t.FailNow()
	}
}

// sleep aborts the trial if it is interrupted.
func (t *trial) sleep(d time.Duration) { require.NoError(t, sleep.For(t.ctx, d)) }

// Errorf implements [require.TestingT].
func (t *trial) Errorf(format string, args ...any) {
	t.err = errors.Join(t.err, fmt.Errorf(format, args...))
}

// FailNow implements [require.TestingT].
func (t *trial) FailNow() { runtime.Goexit() }

// cleanup calls f when the trial ends.
func (t *trial) cleanup(f func() error) { t.cleanups = append(t.cleanups, f) }

// stopWith is like cleanup, for a function that cannot fail.
func (t *trial) stopWith(stop func()) { t.cleanup(func() error { stop(); return nil }) }

// background calls run in a goroutine. Its cleanup cancels run's context and waits for it to return.
func (t *trial) background(run func(context.Context) error) {
	ctx, cancel := context.WithCancel(t.ctx)
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	t.cleanup(func() error { cancel(); return <-done })
}

// tempDir is like [os.MkdirTemp], and removes the directory when the trial ends, unless it has failed.
func (t *trial) tempDir(parent string) string {
	dir, err := os.MkdirTemp(parent, "walbridge-bench-")
	require.NoError(t, err)
	t.cleanup(func() error {
		if t.err != nil && t.ctx.Err() == nil {
			return fmt.Errorf("logs and data are kept in %s", dir)
		}
		return os.RemoveAll(dir)
	})
	return dir
}
