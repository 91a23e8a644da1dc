package metered_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/metered"
)

func TestConformance(t *testing.T) {
	reg := prometheus.NewRegistry() // shared by all zones
	backendtest.Run(t, func(t *testing.T) backends.Bucket {
		return metered.Wrap(mem.New(mem.Options{}), t.Name(), reg)
	})
}

var content = []byte("0123456789")

// sample is a metric's value, or the sum and count of a histogram.
type sample struct {
	value float64
	count uint64
}

// gather returns the package's metrics, named without the prefix walbridge_backends_: appended_bytes_total{zone=a}.
func gather(t *testing.T, reg prometheus.Gatherer) map[string]sample {
	t.Helper()
	families, err := reg.Gather()
	require.NoError(t, err)
	samples := make(map[string]sample)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, l.GetName()+"="+l.GetValue())
			}
			name := strings.TrimPrefix(f.GetName(), "walbridge_backends_")
			samples[name+"{"+strings.Join(labels, ",")+"}"] = sample{
				value: m.GetCounter().GetValue() + m.GetGauge().GetValue() + m.GetHistogram().GetSampleSum(),
				count: m.GetHistogram().GetSampleCount(),
			}
		}
	}
	return samples
}

// Each operation of each zone is timed, excluding the time that the caller of a List takes.
func TestSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg, plan := prometheus.NewRegistry(), faulty.NewPlan(1)
		a := metered.Wrap(faulty.Wrap(mem.New(mem.Options{}), plan), "a", reg)
		b := metered.Wrap(mem.New(mem.Options{}), "b", reg)
		for i, op := range []faulty.Op{
			faulty.Create, faulty.Append, faulty.CloseWriter, faulty.Read, faulty.List, faulty.Delete,
		} {
			plan.Set(faulty.Faults{Latency: faulty.Constant(time.Duration(i+1) * time.Second)}, op)
		}
		for i := range 3 {
			backendtest.Put(t, a, fmt.Sprintf("dir/%d", i), content)
		}
		backendtest.Put(t, b, "dir/0", content)
		require.NoError(t, a.ReadAt(t.Context(), "dir/0", make([]byte, 10), 0))
		for _, err := range a.List(t.Context(), "dir") {
			require.NoError(t, err)
			time.Sleep(time.Hour)
		}
		_, err := a.Delete(t.Context(), []string{"dir/0"})
		require.NoError(t, err)
		got := gather(t, reg)
		for labels, want := range map[string]sample{
			"op=create,result=ok,zone=a": {3, 3},
			"op=append,result=ok,zone=a": {6, 3},
			"op=close,result=ok,zone=a":  {9, 3},
			"op=read,result=ok,zone=a":   {4, 1},
			"op=list,result=ok,zone=a":   {5, 1},
			"op=delete,result=ok,zone=a": {6, 1},
			"op=create,result=ok,zone=b": {0, 1},
			"op=append,result=ok,zone=b": {0, 1},
			"op=read,result=ok,zone=b":   {0, 0},
		} {
			require.Equal(t, want, got["operation_seconds{"+labels+"}"], labels)
		}
	})
}

func TestResults(t *testing.T) {
	for want, err := range map[string]error{
		"exists":    backends.ErrExists,
		"not_found": backends.ErrNotFound,
		"range":     backends.ErrRange,
		"checksum":  backends.ErrChecksum,
		"throttled": fmt.Errorf("%w: %w", context.DeadlineExceeded, backends.ErrThrottled),
		"denied":    backends.ErrDenied,
		"timeout":   context.DeadlineExceeded,
		"canceled":  context.Canceled,
		"error":     errors.New("something else"),
	} {
		reg, plan := prometheus.NewRegistry(), faulty.NewPlan(1)
		b := metered.Wrap(faulty.Wrap(mem.New(mem.Options{}), plan), "a", reg)
		w := backendtest.MustCreate(t, b, "dir/open")
		plan.Set(faulty.Faults{Fail: 1, Err: err})
		require.Error(t, backends.Write(t.Context(), b, "dir/0", content))
		_ = backendtest.Append(t.Context(), w, content)
		w.Close(t.Context())
		_ = b.ReadAt(t.Context(), "dir/open", make([]byte, 1), 0)
		_, _ = b.Delete(t.Context(), []string{"dir/open"})
		_, _ = backendtest.Names(t.Context(), b, "dir")
		got := gather(t, reg)
		for _, op := range []string{"create", "append", "close", "read", "list", "delete"} {
			labels := fmt.Sprintf("op=%s,result=%s,zone=a", op, want)
			require.EqualValues(t, 1, got["operation_seconds{"+labels+"}"].count, labels)
		}
		require.Zero(t, got["appended_bytes_total{zone=a}"].value)
	}
}

func TestCounters(t *testing.T) {
	reg := prometheus.NewRegistry()
	b := metered.Wrap(mem.New(mem.Options{}), "a", reg)
	metered.Wrap(mem.New(mem.Options{}), "b", reg)
	for i := range 3 {
		backendtest.Put(t, b, fmt.Sprintf("dir/%d", i), content)
	}
	got := gather(t, reg)
	require.Equal(t, 30.0, got["appended_bytes_total{zone=a}"].value)
	require.Contains(t, got, "appended_bytes_total{zone=b}")
	require.Zero(t, got["appended_bytes_total{zone=b}"].value)
}
