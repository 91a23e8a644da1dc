package catalog

import (
	"context"
	"fmt"
	"path"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
)

// Rescan returns the sections that are stored now in the minute of an object. What was in the object may be in another one since.
func Rescan(ctx context.Context, zones Store, object string, want func(*framev1.Entry) bool) (all []storedlog.Section, err error) {
	cluster, _, err := frame.ParseName(object)
	if err != nil {
		return nil, err
	}
	c := New(cluster, zones, false, want)
	err = c.minute(ctx, &start{}, path.Dir(object))
	for _, sections := range c.Sections {
		all = append(all, sections...)
	}
	return all, err
}

// FindBatches returns record batches of a partition that were stored in an object, wherever they are now: those with certain offsets,
// which are so many bytes. It fails with backends.ErrNotFound if they are nowhere.
func FindBatches(ctx context.Context, zones Store, object string, topic TopicID, partition int32, of storedlog.Range,
	length int64,
) ([]byte, error) {
	candidates, err := Rescan(ctx, zones, object, func(e *framev1.Entry) bool {
		return TopicID(e.GetTopicId()) == topic && e.GetPartition() == partition && e.GetBaseOffset() <= of.First && e.GetLastOffset() >= of.Last
	})
	if err != nil {
		return nil, err
	}
	from := NewSectionReader(zones, 0)
	for _, s := range candidates { // Several leaders may have written the offsets.
		stored, err := from.read(ctx, &s)
		if err != nil {
			return nil, err
		}
		var found []byte
		for batch, h := range recordbatch.All(stored) {
			if h.BaseOffset >= of.First && h.LastOffset <= of.Last {
				found = append(found, batch...)
			}
		}
		if int64(len(found)) == length {
			return found, nil
		}
	}
	return nil, fmt.Errorf("offsets %d to %d of partition %d of topic id %s, stored in %s: %w", of.First, of.Last, partition, topic, object,
		backends.ErrNotFound)
}
