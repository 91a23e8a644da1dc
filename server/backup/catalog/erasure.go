package catalog

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// ErasuresDir returns the directory of a cluster's erasure markers.
func ErasuresDir(cluster string) string { return cluster + "/erasures" }

// ErasureMarkerName returns a new name for the marker of an erasure that was requested at a time.
func ErasureMarkerName(cluster string, topic TopicID, requested time.Time) string {
	return fmt.Sprintf("%s/%x-%s", ErasuresDir(cluster), topic[:], ulid.MustNew(ulid.Timestamp(requested), ulid.DefaultEntropy()))
}

// erasures has the records that were erased before their expiry. Readers do not report them as missing. The zero value has none.
type erasures struct {
	// topics is the set of deleted topics whose records are all erased.
	topics map[TopicID]bool
	// before has the offset before which a partition's batches are erased.
	before map[partitionKey]int64
}

// readErasures reads the last intact marker of each topic that has pins. A marker counts only for the records that the pins show as
// deleted, so it cannot hide the loss of records that Kafka has again, as after a restart of the log at offset 0.
func readErasures(ctx context.Context, store Store, cluster string, pins *Pins) (erasures, error) {
	markers, err := listErasureMarkers(ctx, store, cluster, pins)
	if err != nil {
		return erasures{}, err
	}
	erased := erasures{topics: map[TopicID]bool{}, before: map[partitionKey]int64{}}
	var mu sync.Mutex
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(pinsConcurrency)
	for topic, objects := range markers {
		group.Go(func() error {
			marker, err := readLastIntactMarker(groupCtx, store, objects)
			mu.Lock()
			defer mu.Unlock()
			erased.topics[topic] = marker.GetTopicDeleted() && pins.IsDeleted(topic)
			for partition, offset := range marker.GetLogStartOffsets() {
				key := partitionKey{topic, int32(partition)}
				erased.before[key] = min(offset, pins.latest.at(key).logStartOffset)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return erasures{}, fmt.Errorf("read an erasure marker: %w", err)
	}
	return erased, nil
}

// listErasureMarkers returns the markers of each topic that has pins.
func listErasureMarkers(ctx context.Context, store Store, cluster string, pins *Pins) (map[TopicID][]backends.Object, error) {
	topicsByHex := map[string]TopicID{}
	for key := range pins.latest {
		topicsByHex[hex.EncodeToString(key.topic[:])] = key.topic
	}
	markers := map[TopicID][]backends.Object{}
	for o, err := range store.List(ctx, ErasuresDir(cluster)) {
		if err != nil {
			return nil, fmt.Errorf("list the erasure markers: %w", err)
		}
		id, _, _ := strings.Cut(path.Base(o.Name), "-")
		if topic, hasPins := topicsByHex[id]; hasPins {
			markers[topic] = append(markers[topic], o)
		}
	}
	return markers, nil
}

// readLastIntactMarker returns nil if no marker is intact.
func readLastIntactMarker(ctx context.Context, store Store, objects []backends.Object) (marker *framev1.ErasureMarker, err error) {
	slices.SortFunc(objects, func(a, b backends.Object) int { return cmp.Compare(b.Name, a.Name) })
	for _, o := range objects {
		marker = &framev1.ErasureMarker{}
		err = ReadMessage(ctx, store, o, marker)
		if !IsLost(err) {
			return marker, err
		}
	}
	return &framev1.ErasureMarker{}, nil
}

// Named returns the latest pin of each partition of the topics that have or had a name, in no order. It omits their copies.
func (p *Pins) Named(topic string) (pins []*framev1.Pin) {
	for pin := range p.All() {
		if pin.GetTopic() == topic && pin.GetCopy() == nil {
			pins = append(pins, pin)
		}
	}
	return pins
}

// LastReportedAt returns the time of the latest report that any broker has stored, or the zero time.
func (p *Pins) LastReportedAt() time.Time {
	var last int64
	for _, set := range p.sets {
		last = max(last, set.GetReportedAtMs())
	}
	return timeOf(last)
}
