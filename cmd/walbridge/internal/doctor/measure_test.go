package doctor

import (
	"cmp"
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
	"github.com/walbridge/walbridge/backends/file/filetest"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/server/relay/cost"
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

func TestMeasureBucket(t *testing.T) {
	const violated = ": unsupported storage semantics"
	for name, tc := range map[string]struct {
		op       faulty.Op
		faults   faulty.Faults
		timeout  time.Duration
		problem  string
		samples  int
		leftover bool
	}{
		"healthy":     {samples: 5},
		"slow":        {op: faulty.Delete, faults: faulty.Faults{Stuck: 1, StuckFor: 15 * time.Second}, samples: 2},
		"create":      {problem: "exclusive create" + violated},
		"range":       {problem: "ranged reads" + violated},
		"list":        {problem: "list after write" + violated},
		"delete":      {problem: "delete" + violated, leftover: true},
		"invisible":   {op: faulty.Read, faults: faulty.Faults{Fail: 1, Err: backends.ErrNotFound}, problem: "visible"},
		"corrupt":     {op: faulty.Append, faults: faulty.Faults{Corrupt: 1}, problem: "read after write" + violated},
		"no cleanup":  {op: faulty.Delete, faults: faulty.Faults{Hang: 1}, problem: "cannot delete", leftover: true},
		"interrupted": {timeout: 500 * time.Millisecond, problem: "latency: interrupted"},
		"lost write":  {op: faulty.Append, faults: faulty.Faults{DropResponse: 1}, problem: "deadline exceeded"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store, plan := mem.New(mem.Options{}), faulty.NewPlan(1)
				other := "c/doctor/measure/other-run"
				require.NoError(t, backends.Write(t.Context(), store, other, []byte{1}))
				plan.Set(faulty.Faults{Latency: faulty.Constant(30 * time.Millisecond)}, faulty.Append)
				plan.Set(faulty.Faults{Latency: faulty.Constant(2 * time.Millisecond)}, faulty.Read)
				plan.Set(tc.faults, tc.op)
				b := faulty.Wrap(violator{store, name}, plan)
				ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(tc.timeout, time.Hour))
				defer cancel()
				m := measurer{samples: 5, progress: func(string) {}}
				err := m.measureBucket(ctx, "a", newProbe(b, b, "c"))

				require.Contains(t, fmt.Sprint(err), cmp.Or(tc.problem, "<nil>"))
				require.Len(t, m.results, min(tc.samples, 1)*len(measuredSizes))
				for i, r := range m.results {
					require.Equal(t, latency.Measurement{
						Zone: "a", Bytes: measuredSizes[i], Objects: tc.samples,
						Append: latency.Percentiles{P50: 30, P99: 30}, Read: latency.Percentiles{P50: 2, P99: 2},
					}, r)
				}
				var names []string
				for o := range store.List(t.Context(), "") {
					names = append(names, o.Name)
				}
				require.Contains(t, names, other)
				require.Equal(t, tc.leftover, len(names) > 1, names)
			})
		})
	}
}

func TestMeasureSkipsFailedBucketAndCleansUp(t *testing.T) {
	zone := filetest.Dir(t)
	findings, results := Measure(t.Context(), fileConfig(t, 1, "/nonexistent", zone), 1, func(string) {})
	require.Contains(t, fmt.Sprint(findings), "problem zone a open")
	require.Len(t, results, len(measuredSizes), findings)
	require.Equal(t, "b", results[0].Zone)
	require.NoDirExists(t, zone+"/c")
}

func TestPercentiles(t *testing.T) {
	var times []time.Duration
	for i := range 100 {
		times = append(times, time.Duration(100-i)*time.Millisecond)
	}
	require.Equal(t, latency.Percentiles{P50: 51, P99: 99}, percentiles(times))
}

func TestMeasurePlan(t *testing.T) {
	require.Regexp(t, `1212 objects \(1595 MiB\).* \$0.007.* Unknown prices`, MeasurePlan(3, 100, cost.Storage{}))
}
