package catalog

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// PinsReader reads a cluster's pins repeatedly. Each read lists the objects, but fetches and decodes only those that the previous read
// has not used, because an object never changes. It is safe for concurrent use. Callers must not modify the pins.
type PinsReader struct {
	store   Store
	cluster string
	// reading makes a read wait for a running one, whose objects it then shares.
	reading         *semaphore.Weighted
	latest, earlier decodedPins
}

// NewPinsReader returns a reader that has no objects yet.
func NewPinsReader(store Store, cluster string) *PinsReader {
	return &PinsReader{store: store, cluster: cluster, reading: semaphore.NewWeighted(1)}
}

// Read is like [ReadPins].
func (r *PinsReader) Read(ctx context.Context) (*Pins, error) {
	if err := r.reading.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("read retention pins: %w", err)
	}
	defer r.reading.Release(1)
	listing, err := listPins(ctx, r.store, r.cluster)
	if err != nil {
		return nil, err
	}
	return listing.read(ctx, r.store, &r.latest)
}

// ReadHistory is like [ReadPinHistory].
func (r *PinsReader) ReadHistory(ctx context.Context, retention time.Duration) (*PinHistory, error) {
	latest, err := r.Read(ctx)
	if err != nil {
		return nil, err
	}
	earlier, err := latest.listing.olderThan(retention).read(ctx, r.store, &r.earlier)
	if err != nil {
		return nil, err
	}
	return &PinHistory{Latest: *latest, earlier: *earlier, retention: retention}, nil
}

// decodedPins keeps one intact object of each broker: the last one that was read. The zero value is empty.
type decodedPins struct {
	mu       sync.Mutex
	byBroker map[int32]decodedSet
}

type decodedSet struct {
	object backends.Object
	set    *framev1.PinSet
}

// read is like readPinSet, for an object of a broker.
func (d *decodedPins) read(ctx context.Context, store Store, broker int32, object backends.Object) (*framev1.PinSet, error) {
	d.mu.Lock()
	last, isKnown := d.byBroker[broker]
	d.mu.Unlock()
	if isKnown && last.object == object {
		return last.set, nil
	}
	set, err := readPinSet(ctx, store, object)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byBroker == nil {
		d.byBroker = map[int32]decodedSet{}
	}
	d.byBroker[broker] = decodedSet{object, set}
	return set, nil
}
