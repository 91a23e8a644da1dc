// Package sim runs seeded simulations in bubbles of synctest.
package sim

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
)

// Run runs n simulations, each with a seed of its own, and names the seed of one that fails. If WALBRIDGE_SEED is set, it runs
// that one alone, and returns false: a single simulation need not show everything.
func Run(t *testing.T, n int, one func(t *testing.T, seed uint64)) (all bool) {
	t.Helper()
	if s := os.Getenv("WALBRIDGE_SEED"); s != "" {
		seed, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) { one(t, seed) })
		return false
	}
	base := rand.Uint64()
	t.Logf("%d schedules from WALBRIDGE_SEED=%d on", n, base)
	for i := range n {
		seed := base + uint64(i)
		synctest.Test(t, func(t *testing.T) {
			defer func() { // The outer test ends with the first that fails.
				if t.Failed() {
					t.Logf("failed with WALBRIDGE_SEED=%d", seed)
				}
			}()
			one(t, seed)
		})
	}
	return true
}
