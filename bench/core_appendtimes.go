package main

import (
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/server/frame"
)

// appendTimes records the actual duration of each append, so that the buckets' timer jitter is not attributed to the
// daemon.
type appendTimes struct {
	mu       sync.Mutex
	byObject map[string][]time.Duration // in order of completion
}

// newAppendTimes instruments the buckets. Each object must receive exactly one append.
func newAppendTimes(zones []*discardBucket) *appendTimes {
	z := &appendTimes{byObject: map[string][]time.Duration{}}
	for _, d := range zones {
		d.appended = func(object string, _ []byte, elapsed time.Duration) {
			z.mu.Lock()
			defer z.mu.Unlock()
			z.byObject[object] = append(z.byObject[object], elapsed)
		}
	}
	return z
}

// quorumMillis returns the duration of the append that completed the quorum: the second of three.
func (z *appendTimes) quorumMillis(t *trial, extent []byte) float64 {
	x, err := frame.ParseExtent(extent)
	require.NoError(t, err)
	object := x.Object.Name(clusterID)
	z.mu.Lock()
	defer z.mu.Unlock()
	require.GreaterOrEqual(t, len(z.byObject[object]), 2, "appends before %s was acknowledged", object)
	return millis(z.byObject[object][1])
}
