package replay

import (
	"context"
	"time"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/backup/restore"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// TimeRange returns the earliest and the latest timestamp in the first and last stored batches of the logs. Both are zero if
// no such batch is readable.
func TimeRange(ctx context.Context, store catalog.Store, logs []restore.Log) (oldest, newest time.Time, err error) {
	var ends []catalog.Selection
	for _, l := range logs {
		if len(l.Parts) == 0 {
			continue
		}
		for _, offset := range []int64{l.Parts[0].First, l.Parts[len(l.Parts)-1].Last} {
			ends = append(ends, catalog.Selection{Log: &l.Log, Range: storedlog.Range{First: offset, Last: offset}})
		}
	}
	var seen stats
	err = catalog.ReadBatches(ctx, store, ends, func(_ int, c catalog.Chunk) error {
		for batch := range recordbatch.All(c.Batches) {
			records, _ := decode(batch) // One topic's invalid batch must not hide the other topics. A replay reports it.
			for _, r := range records {
				seen.add(r)
			}
		}
		return nil
	})
	return seen.oldest.UTC(), seen.newest.UTC(), err
}
