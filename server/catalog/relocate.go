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

// Rescan returns the matching sections that are currently in an object's window. Archiving moves sections to new
// objects within the same window.
func Rescan(
	ctx context.Context, store Store, object string, filter func(*framev1.Entry) bool,
) (all []storedlog.Section, err error) {
	cluster, _, err := frame.ParseName(object)
	if err != nil {
		return nil, err
	}
	c := New(cluster, store, false, filter)
	err = c.readWindow(ctx, &incarnationKind{}, path.Dir(object))
	for _, sections := range c.Sections {
		all = append(all, sections...)
	}
	return all, err
}

// FindBatches returns record batches that were uploaded to object and may have been archived since. They are identified
// by partition, offsets and length in bytes. It fails with backends.ErrNotFound if no section contains them.
func FindBatches(ctx context.Context, store Store, object string, topic TopicID, partition int32, offsets storedlog.Range,
	length int64,
) ([]byte, error) {
	candidates, err := Rescan(ctx, store, object, func(e *framev1.Entry) bool {
		return TopicID(e.GetTopicId()) == topic && e.GetPartition() == partition &&
			e.GetBaseOffset() <= offsets.First && e.GetLastOffset() >= offsets.Last
	})
	if err != nil {
		return nil, err
	}
	reader := NewSectionReader(store, 0)
	for _, s := range candidates { // Several leaders may have written the offsets.
		stored, err := reader.read(ctx, &s)
		if err != nil {
			return nil, err
		}
		var found []byte
		for batch, h := range recordbatch.All(stored) {
			if h.BaseOffset >= offsets.First && h.LastOffset <= offsets.Last {
				found = append(found, batch...)
			}
		}
		if int64(len(found)) == length {
			return found, nil
		}
	}
	return nil, fmt.Errorf("offsets %d to %d of partition %d of topic id %s, stored in %s: %w",
		offsets.First, offsets.Last, partition, topic, object, backends.ErrNotFound)
}
