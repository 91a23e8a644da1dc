package main

import (
	"slices"
	"time"
)

// alternate measures each variant the given number of times, or once with -quick, and returns the results by variant. The
// order is A B C C B A A B C…, so that drift affects all variants equally.
func alternate[V, R any](rounds int, variants []V, measure func(V) R) [][]R {
	if quick {
		rounds = 1
	}
	results := make([][]R, len(variants))
	for round := range rounds {
		order := slices.All(variants)
		if round%2 == 1 {
			order = slices.Backward(variants)
		}
		for i, variant := range order {
			results[i] = append(results[i], measure(variant))
		}
	}
	return results
}

// interleave is [alternate] for two variants.
func interleave[V, R any](rounds int, a, b V, measure func(V) R) (ofA, ofB []R) {
	results := alternate(rounds, []V{a, b}, measure)
	return results[0], results[1]
}

// valuesOf returns one quantity of each round.
func valuesOf[R any](rounds []R, quantity func(R) float64) []float64 {
	values := make([]float64, len(rounds))
	for i, r := range rounds {
		values[i] = quantity(r)
	}
	return values
}

// meanOf returns the mean of one quantity. It suits quantities in which every round must count, such as costs.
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
