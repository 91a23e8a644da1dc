package main

import (
	"slices"
	"time"
)

// interleave measures each side the given number of times, or once with -quick. The order is A B B A A B…, so that
// drift affects both equally.
func interleave[S, R any](rounds int, a, b S, measure func(S) R) (ofA, ofB []R) {
	if quick {
		rounds = 1
	}
	for i := range 2 * rounds {
		if (i+1)/2%2 == 0 {
			ofA = append(ofA, measure(a))
		} else {
			ofB = append(ofB, measure(b))
		}
	}
	return ofA, ofB
}

// medianOf returns the median of one quantity over the rounds.
func medianOf[R any](rounds []R, quantity func(R) float64) float64 {
	values := make([]float64, len(rounds))
	for i, r := range rounds {
		values[i] = quantity(r)
	}
	return median(values)
}

// meanOf is like medianOf, for quantities in which every round must count, such as costs.
func meanOf[R any](rounds []R, quantity func(R) float64) (mean float64) {
	for _, r := range rounds {
		mean += quantity(r) / float64(len(rounds))
	}
	return mean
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
