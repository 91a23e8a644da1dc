//go:build race

package sim

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// With Go 1.26, this test crashes the race detector unless it is run through tools/race (https://go.dev/issue/78156).
func TestConcurrentTimersUnderRaceDetector(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		var group sync.WaitGroup
		for range 8 {
			group.Go(func() {
				for range 20_000 {
					<-time.After(0)
				}
			})
		}
		group.Wait()
	})
}
