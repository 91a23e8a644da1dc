package catalog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// daemonPinsConcurrency is a daemon's pinsConcurrency. With more, the decoding delays the other reads until they hedge to a second zone.
const daemonPinsConcurrency = 4

// PinsReader reads a cluster's pins repeatedly, for one broker's daemon. Each read lists the objects, but fetches and decodes only those
// that the previous read has not used, because an object never changes. Callers must not modify the pins.
//
// The messages of a large cluster's pins would not fit into a daemon's memory, so the reader drops most of those of other brokers. Its
// pins retain the same sections as those of [ReadPins], and give its broker the same update. But [Pins.Of] may return nil for any partition.
type PinsReader struct {
	store       Store
	cluster     string
	concurrency int
	// needsAllOf reports whether all messages of a broker are kept.
	needsAllOf func(broker int32) bool
	// reading guards latest. A read waits for a running one, whose objects it then shares.
	reading         *semaphore.Weighted
	latest, earlier objectsByBroker
}

// objectsByBroker has the objects of each broker that a read has used.
type objectsByBroker map[int32]latestPins

// NewPinsReader returns a reader that has no objects yet.
func NewPinsReader(store Store, cluster string, own int32) *PinsReader {
	r := newCompleteReader(store, cluster)
	r.concurrency = daemonPinsConcurrency
	r.needsAllOf = func(broker int32) bool { return broker == own }
	return r
}

// newCompleteReader returns a reader that drops nothing.
func newCompleteReader(store Store, cluster string) *PinsReader {
	return &PinsReader{
		store: store, cluster: cluster, concurrency: pinsConcurrency, needsAllOf: func(int32) bool { return true },
		reading: semaphore.NewWeighted(1), latest: objectsByBroker{}, earlier: objectsByBroker{},
	}
}

// Read reads the latest intact pins object of every broker. It is safe for concurrent use.
func (r *PinsReader) Read(ctx context.Context) (*Pins, error) {
	if err := r.reading.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("read retention pins: %w", err)
	}
	defer r.reading.Release(1)
	listing, err := listPins(ctx, r.store, r.cluster)
	if err != nil {
		return nil, err
	}
	return r.readListed(ctx, listing, r.latest)
}

// ReadHistory reads two pins objects of every broker. Only one goroutine may call it.
func (r *PinsReader) ReadHistory(ctx context.Context, retention time.Duration) (*PinHistory, error) {
	latest, err := r.Read(ctx)
	if err != nil {
		return nil, err
	}
	earlier, err := r.readListed(ctx, latest.listing.olderThan(retention), r.earlier)
	if err != nil {
		return nil, err
	}
	return &PinHistory{Latest: *latest, earlier: *earlier, retention: retention}, nil
}

// pinsObject is a decoded pins object. The zero value stands for no object.
type pinsObject struct {
	object backends.Object
	// set has only the pins whose messages are kept.
	set  *framev1.PinSet
	pins []storedPin
}

// readObject reads an object of a broker, unless it is a known one. Its errors are those of readPinSet.
func (r *PinsReader) readObject(ctx context.Context, broker int32, object backends.Object, known latestPins) (pinsObject, error) {
	for _, decoded := range []pinsObject{known.intact, known.durable} {
		if decoded.object == object {
			return decoded, nil
		}
	}
	set, err := readPinSet(ctx, r.store, object)
	if err != nil {
		return pinsObject{}, err
	}
	pins := make([]storedPin, len(set.GetPartitions()))
	for i, pin := range set.GetPartitions() {
		pins[i] = newStoredPin(pin)
		if !r.needsAllOf(broker) && !concernsOtherBrokers(pin) {
			pins[i].message, set.Partitions[i] = nil, nil
		}
	}
	set.Partitions = slices.DeleteFunc(set.Partitions, func(pin *framev1.Pin) bool { return pin == nil })
	return pinsObject{object: object, set: set, pins: pins}, nil
}

// concernsOtherBrokers reports whether a pin is that of a copy, or has something that its partition's next leader inherits. Partition 0
// has its topic's settings and selection.
func concernsOtherBrokers(pin *framev1.Pin) bool {
	return pin.GetCopy() != nil || pin.GetPartition() == 0 || pin.GetLacksCopySinceMs() != 0 || len(pin.GetLeaderChanges()) > 0
}
