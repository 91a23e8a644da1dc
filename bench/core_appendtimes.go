package main

import (
	"fmt"
	"sync"
	"time"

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
func (z *appendTimes) quorumMillis(extent []byte) (float64, error) {
	x, err := frame.ParseExtent(extent)
	if err != nil {
		return 0, err
	}
	object := x.Object.Name(clusterID)
	z.mu.Lock()
	defer z.mu.Unlock()
	if len(z.byObject[object]) < 2 {
		return 0, fmt.Errorf("object %s: acknowledged after only %d appends", object, len(z.byObject[object]))
	}
	return millis(z.byObject[object][1]), nil
}
