// Package backup has the backup's write path. Its subpackages manage the data once it is stored:
//
//   - catalog finds and reads stored records.
//   - fence rejects the copies of a broker that was restored on another host.
//   - pins stores the offsets that GC must keep.
//   - gc deletes the expired records, and archives and merges the others.
//   - repair copies objects to the buckets that lack them.
//   - compact and archive rewrite old objects, and read them from the archive.
package backup

import (
	"context"

	"github.com/walbridge/walbridge/pool"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
	"github.com/walbridge/walbridge/server/write/combine"
)

// Writer is a combiner, the pool of open objects to which it appends frames, and the fence.
type Writer struct {
	*combine.Combiner
	Objects *pool.LoadingQueue[appender.Object]
	Guard   *fence.Guard
}

// Copy stores sections, and then confirms that their broker is not fenced.
func (w *Writer) Copy(ctx context.Context, sections []frame.Section, urgency combine.Urgency) (combine.Result, error) {
	result, err := w.Combiner.Copy(ctx, sections, urgency)
	if err != nil {
		return result, err
	}
	var entries []*framev1.Entry
	for _, s := range sections {
		if s.Entry.GetRestorable() { // A restore ignores other sections, so they need no fencing.
			entries = append(entries, s.Entry)
		}
	}
	if len(entries) == 0 {
		return result, nil
	}
	return result, w.Guard.Confirm(ctx, entries, result.Extent)
}
