// Package cases lets a scenario be run by a test as well as by `make e2e`, one case after the other.
package cases

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/walbridge/walbridge/integration/harness/socketdir"
)

// ErrSkipped is the error of a case that this machine cannot run.
var ErrSkipped = errors.New("skipped")

// Try runs a case and reports what came of it.
type Try func(name string, run func() error)

// Test runs a scenario that takes brokers or a daemon, with each of its cases as a subtest. dir is short enough for sockets.
func Test(t *testing.T, scenario func(ctx context.Context, dir string, try Try) error) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs real brokers or daemons")
	}
	ctx := t.Context()
	if deadline, ok := t.Deadline(); ok {
		// What it waited for says more than that the test took too long.
		early, cancel := context.WithDeadlineCause(ctx, deadline.Add(-30*time.Second), errors.New("no time is left for the test"))
		defer cancel()
		ctx = early
	}
	check(t, scenario(ctx, socketdir.New(t), func(name string, run func() error) {
		t.Run(name, func(t *testing.T) { check(t, run()) })
	}))
}

func check(t *testing.T, err error) {
	t.Helper()
	if errors.Is(err, ErrSkipped) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
}
