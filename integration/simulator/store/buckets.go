package main

import (
	"context"
	"errors"
	"iter"
	"math/bits"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/mem"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// quorumSize is a majority of the three buckets.
const quorumSize = 2

// bucketSet has one bit for each bucket.
type bucketSet uint8

// buckets models a quorum.Bucket without its timers and background writes, which would make replays differ. A frame is in
// the buckets that its write reached. All other objects are in every bucket.
type buckets struct {
	*mem.Bucket
	// reachable are the buckets that respond during the current request.
	reachable bucketSet
	// frames describes the data objects, by name. Each has one frame.
	frames map[string]storedFrame
	// restoredEpochs has, for each restored broker, the lowest broker epoch that is not fenced.
	restoredEpochs map[int32]int64
}

type storedFrame struct {
	replicas bucketSet
	entries  []*framev1.Entry
}

func newBuckets(seals bool) *buckets {
	return &buckets{
		Bucket:         mem.New(mem.Options{Appends: 1, CreateOnAppend: !seals, Seals: seals}),
		frames:         map[string]storedFrame{},
		restoredEpochs: map[int32]int64{},
	}
}

// reachableReplicas returns the number of reachable buckets that have an existing object.
func (b *buckets) reachableReplicas(name string) int {
	replicas := b.reachable
	if f, isFrame := b.frames[name]; isFrame {
		replicas &= f.replicas
	}
	return bits.OnesCount8(uint8(replicas))
}

// List merges the listings of the reachable buckets.
func (b *buckets) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		for o, err := range b.Bucket.List(ctx, dir) {
			replicas := b.reachableReplicas(o.Name)
			if replicas >= quorumSize {
				o.DurableSize = o.Size
			}
			if replicas > 0 && !yield(o, err) {
				return
			}
		}
	}
}

// ReadValid implements catalog.Store.
func (b *buckets) ReadValid(ctx context.Context, name string, length int, off int64, valid func([]byte) error) ([]byte, error) {
	content := make([]byte, length)
	err := b.ReadAt(ctx, name, content, off)
	if err == nil && valid != nil {
		err = valid(content)
	}
	return content, err
}

// Mark implements fence.Zones.
func (b *buckets) Mark(ctx context.Context, name string, content []byte) error {
	err := backends.Write(ctx, b, name, content)
	if errors.Is(err, backends.ErrExists) {
		return nil
	}
	return err
}

// Marked implements fence.Zones.
func (b *buckets) Marked(ctx context.Context, name string) (bool, error) {
	err := b.ReadAt(ctx, name, nil, 0)
	if errors.Is(err, backends.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
