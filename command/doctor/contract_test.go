package doctor

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/config"
)

// violator is a store that violates one semantic without returning an error.
type violator struct {
	backends.Bucket
	violation string
}

func (v violator) Create(ctx context.Context, name string) (backends.Writer, error) {
	w, err := v.Bucket.Create(ctx, name)
	if v.violation == "create" && errors.Is(err, backends.ErrExists) {
		return mem.New(mem.Options{}).Create(ctx, name)
	}
	return w, err
}

func (v violator) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if v.violation == "range" {
		off -= off % checkBytes
	}
	return v.Bucket.ReadAt(ctx, name, p, off)
}

func (v violator) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if v.violation == "list" {
		dir = "empty"
	}
	return v.Bucket.List(ctx, dir)
}

func (v violator) Delete(ctx context.Context, names []string) ([]string, error) {
	if v.violation == "delete" {
		return names, nil
	}
	return v.Bucket.Delete(ctx, names)
}

func TestCheckContract(t *testing.T) {
	const violated = " unsupported storage semantics"
	for name, tc := range map[string]struct {
		op      faulty.Op
		faults  faulty.Faults
		problem string
	}{
		"healthy":    {},
		"slow":       {op: faulty.Delete, faults: faulty.Faults{Stuck: 1, StuckFor: 15 * time.Second}},
		"create":     {problem: "exclusive create" + violated},
		"range":      {problem: "ranged reads" + violated},
		"list":       {problem: "list after write" + violated},
		"delete":     {problem: "delete" + violated},
		"invisible":  {op: faulty.Read, faults: faulty.Faults{Fail: 1, Err: backends.ErrNotFound}, problem: "visible"},
		"corrupt":    {op: faulty.Append, faults: faulty.Faults{Corrupt: 1}, problem: "read after write" + violated},
		"lost write": {op: faulty.Append, faults: faulty.Faults{DropResponse: 1}, problem: "deadline exceeded"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				plan := faulty.NewPlan(1)
				plan.Set(tc.faults, tc.op)
				b := faulty.Wrap(violator{mem.New(mem.Options{}), name}, plan)
				findings := CheckContract(t.Context(), config.Zone{Name: "a"}, b, b, "c")
				if tc.problem == "" {
					require.Zero(t, CountProblems(findings), findings)
					return
				}
				require.Equal(t, 1, CountProblems(findings), findings)
				require.Contains(t, fmt.Sprint(findings), tc.problem)
			})
		})
	}
}
