package main

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/integration/harness/process"
)

// blocksPerSide is the number of measurements for each side of a comparison.
const blocksPerSide = 7

// interleaveMany runs block for a and b in the order A B B A A B…, so that drift affects both equally. For each side it
// returns the median of every value that block returns.
func interleaveMany[S any](a, b S, block func(S) ([]float64, error)) (ofA, ofB []float64, err error) {
	samples := [2]map[int][]float64{{}, {}}
	for n := range 2 * blocksPerSide {
		i := (n + 1) / 2 % 2
		var values []float64
		if values, err = block([]S{a, b}[i]); err != nil {
			return nil, nil, err
		}
		for j, v := range values {
			samples[i][j] = append(samples[i][j], v)
		}
	}
	for j := range len(samples[0]) {
		ofA = append(ofA, median(samples[0][j]))
	}
	for j := range len(samples[1]) {
		ofB = append(ofB, median(samples[1][j]))
	}
	return ofA, ofB, nil
}

// interleave is [interleaveMany] for one value.
func interleave[S any](a, b S, block func(S) (float64, error)) (ofA, ofB float64, err error) {
	as, bs, err := interleaveMany(a, b, func(s S) ([]float64, error) {
		v, blockErr := block(s)
		return []float64{v}, blockErr
	})
	if err != nil {
		return 0, 0, err
	}
	return as[0], bs[0], nil
}

// closedLoop makes back-to-back calls from each worker for d, and returns the total calls per second. n numbers the
// calls.
func closedLoop(t *trial, workers int, d time.Duration, call func(worker int, n int64) error) float64 {
	var calls atomic.Int64
	var group sync.WaitGroup
	errs := make([]error, workers)
	start := time.Now()
	for i := range workers {
		group.Go(func() {
			for time.Since(start) < d && errs[i] == nil {
				errs[i] = call(i, calls.Add(1))
			}
		})
	}
	group.Wait()
	require.NoError(t, cmp.Or(errs...))
	return float64(calls.Load()) / time.Since(start).Seconds()
}

// serviceTimes runs an open loop for d, and returns each latency in ms from the actual start of the call. This excludes
// the load generator's timer jitter.
func serviceTimes(interval, d time.Duration, call func(i int) error) ([]float64, error) {
	times := make([]float64, int(d/interval))
	errs := openLoop(interval, len(times), func(i int, _ time.Time) error {
		sent := time.Now()
		err := call(i)
		times[i] = millis(time.Since(sent))
		return err
	})
	return times, cmp.Or(errs...)
}

// responseTimes runs an open loop at rate calls per second, and returns each latency in ms from the scheduled start.
func responseTimes(t *trial, rate int, d time.Duration, call func(i int) error) []float64 {
	times := make([]float64, int(d.Seconds()*float64(rate)))
	errs := openLoop(time.Second/time.Duration(rate), len(times), func(i int, due time.Time) error {
		err := call(i)
		times[i] = millis(time.Since(due))
		return err
	})
	require.NoError(t, cmp.Or(errs...))
	return times
}

// timeSequential makes n sequential calls and returns each latency in ms.
func timeSequential(t *trial, n int, call func(i int) error) []float64 {
	times := make([]float64, n)
	for i := range n {
		start := time.Now()
		require.NoError(t, call(i))
		times[i] = millis(time.Since(start))
	}
	return times
}

// cpuTime returns the CPU time that a process has used.
func cpuTime(t *trial, pid int) time.Duration {
	used, err := process.CPUTime(pid)
	require.NoError(t, err)
	return used
}

// openLoop starts n calls at a fixed interval without waiting for earlier ones, and returns all their errors. due is a
// call's scheduled start.
func openLoop(interval time.Duration, n int, call func(i int, due time.Time) error) []error {
	errs := make([]error, n)
	var group sync.WaitGroup
	start := time.Now()
	for i := range n {
		due := start.Add(time.Duration(i) * interval)
		time.Sleep(time.Until(due))
		group.Go(func() { errs[i] = call(i, due) })
	}
	group.Wait()
	return errs
}

func median(v []float64) float64 { return quantile(v, 0.5) }

// quantile uses the nearest-rank method. It returns 0 for no samples.
func quantile(v []float64, q float64) float64 {
	if len(v) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(v))
	return s[min(int(q*float64(len(s))), len(s)-1)]
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
