package logreader

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// minReadAheadBytes and maxReadAheadBytes bound the bytes of the reads of records that are started ahead of their use.
	minReadAheadBytes, maxReadAheadBytes = 24 << 20, 128 << 20
	// readAheadShare divides the size of all selected records to give another bound. A short recovery is not worth more memory.
	readAheadShare = 512
	// maxFastRead is the longest read that lets the read-ahead grow. Slower reads may have saturated the network, so that more of them
	// would be hedged, and then time out.
	maxFastRead = 500 * time.Millisecond
	// minReadBytes is what a smaller read takes of the read-ahead. It limits the number of reads.
	minReadBytes = 16 << 10
)

// readAhead limits the reads that have started, but have not been used. Its limit grows while they are fast, and shrinks while they are slow.
type readAhead struct {
	// free has the size maxReadAheadBytes. The part beyond limit is never released.
	free            *semaphore.Weighted
	limit, maxLimit int64
}

func newReadAhead(totalBytes int64) *readAhead {
	a := &readAhead{
		free: semaphore.NewWeighted(maxReadAheadBytes), limit: minReadAheadBytes,
		maxLimit: min(max(totalBytes/readAheadShare, minReadAheadBytes), maxReadAheadBytes),
	}
	a.free.TryAcquire(maxReadAheadBytes - a.limit)
	return a
}

// weightOf returns what a read takes of the limit. A section that is larger than the lowest limit must still fit.
func weightOf(bytes int64) int64 { return min(max(bytes, minReadBytes), minReadAheadBytes) }

// acquire waits until a read may start.
func (a *readAhead) acquire(ctx context.Context, bytes int64) error {
	return a.free.Acquire(ctx, weightOf(bytes))
}

// release ends a read that has been used, and adapts the limit to its duration. Calls must be sequential.
func (a *readAhead) release(bytes int64, duration time.Duration) {
	weight := weightOf(bytes)
	change := max(-weight, minReadAheadBytes-a.limit)
	if duration <= maxFastRead {
		change = min(weight/4, a.maxLimit-a.limit)
	}
	a.limit += change
	a.free.Release(weight + change)
}
