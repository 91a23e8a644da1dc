package backendtest

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
)

func conformingBucket() backends.Bucket {
	return mem.New(mem.Options{Appends: 4, MaxAppend: 2 << 20, Seals: true})
}

// The suite detects each mutant: a store that breaks one rule fails the checks named for it. And each check is
// necessary: some mutant fails it.
func TestMutants(t *testing.T) {
	caught := make(map[string]bool)
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			for _, name := range m.fails {
				i := slices.IndexFunc(checks, func(c check) bool { return c.name == name })
				require.NotEqual(t, -1, i, "no check %s", name)
				caught[name] = true
				require.NotEmpty(t, record(t, checks[i], m.wrap(conformingBucket())), "passes the check %s", name)
			}
		})
	}
	for _, c := range checks {
		require.True(t, caught[c.name], "no mutant fails the check %s", c.name)
		require.Empty(t, record(t, c, conformingBucket()), "check %s failed on a conforming store", c.name)
	}
}

// record runs one check and returns its failures instead of failing t.
func record(t *testing.T, c check, b backends.Bucket) []string {
	r := &recorder{TB: t}
	done := make(chan struct{})
	go func() { // its own goroutine, since FailNow ends it
		defer close(done)
		defer func() {
			if p := recover(); p != nil {
				r.Errorf("panic: %v", p)
			}
		}()
		c.run(r, b)
	}()
	<-done
	return r.failures
}

// recorder is a testing.TB that only records failures.
type recorder struct {
	testing.TB

	mu       sync.Mutex
	failures []string
}

func (r *recorder) Errorf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func (r *recorder) FailNow() { runtime.Goexit() }
