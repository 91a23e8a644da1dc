package catalogtest

import (
	"context"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
)

// WatchedBucket counts the listings and reads of windows. Each read takes a millisecond.
type WatchedBucket struct {
	backends.Bucket

	mu           sync.Mutex
	lists, reads int
	// bytes are being read, and peakBytes is their highest number.
	bytes, peakBytes int
}

// Watch wraps the first bucket of a fixture, which gets every read first.
func Watch(f *Fixture) *WatchedBucket {
	watched := &WatchedBucket{Bucket: f.Buckets[0]}
	f.Buckets[0] = watched
	return watched
}

func (b *WatchedBucket) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

// TakeCounts returns the numbers of listings and reads since its last call.
func (b *WatchedBucket) TakeCounts() (counts [2]int) {
	b.update(func() { counts, b.lists, b.reads = [2]int{b.lists, b.reads}, 0, 0 })
	return counts
}

func (b *WatchedBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if strings.HasPrefix(dir, "c/1/") {
		b.update(func() { b.lists++ })
	}
	return b.Bucket.List(ctx, dir)
}

func (b *WatchedBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	b.update(func() {
		b.reads++
		b.bytes += len(p)
		b.peakBytes = max(b.peakBytes, b.bytes)
	})
	defer b.update(func() { b.bytes -= len(p) })
	time.Sleep(time.Millisecond)
	return b.Bucket.ReadAt(ctx, name, p, off)
}

// PeakBytes returns the highest number of bytes that were being read at once.
func (b *WatchedBucket) PeakBytes() (bytes int) {
	b.update(func() { bytes = b.peakBytes })
	return bytes
}
