// Package sim runs seeded, reproducible simulations.
package sim

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
)

const seedVariable = "WALBRIDGE_SEED"

// Seed logs and returns the value of WALBRIDGE_SEED (make's SEED variable). The default is random in CI and in the
// release tier, which set WALBRIDGE_TIER. Elsewhere it is fixed, so that a rare failure does not hit an unrelated change.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	if os.Getenv("WALBRIDGE_TIER") != "" {
		seed = rand.Uint64()
	}
	if value := os.Getenv(seedVariable); value != "" {
		var err error
		if seed, err = strconv.ParseUint(value, 10, 64); err != nil {
			t.Fatalf("%s must be an unsigned integer: %v", seedVariable, err)
		}
	}
	t.Logf("%s=%d", seedVariable, seed)
	return seed
}

// Run runs n simulations with consecutive seeds, each in its own synctest bubble, and stops at the first failure.
//
// If WALBRIDGE_SEED is set, Run replays only that seed and returns false, so that the caller can omit coverage
// assertions.
func Run(t *testing.T, n int, simulate func(t *testing.T, seed uint64)) (ranAll bool) {
	t.Helper()
	isReplay := os.Getenv(seedVariable) != ""
	if isReplay {
		n = 1
	}
	first := Seed(t)
	for i := range uint64(n) {
		synctest.Test(t, func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Logf("replay with %s=%d", seedVariable, first+i)
				}
			}()
			simulate(t, first+i)
		})
	}
	return !isReplay
}

// Size returns the size of a simulation: short with -short, and full otherwise (the nightly steps).
func Size(short, full int) int {
	if testing.Short() {
		return short
	}
	return full
}
