package recovery

import (
	"context"
	"fmt"
	"time"

	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/wal/restore"
)

// ExportOptions select the records to export.
type ExportOptions struct {
	Topic string
	// TopicID is required if the topic was deleted and recreated.
	TopicID string
	// Partition is negative for all partitions.
	Partition int32
	// StartOffset and EndOffset are inclusive. A negative StartOffset means the log start offset.
	StartOffset, EndOffset int64
	// Dir is the parent of the new partition directories.
	Dir string
}

// Export writes a topic's partitions. The report is nil if it fails before writing.
func (j Job) Export(ctx context.Context, o ExportOptions) (*Report, error) {
	store, err := j.openStore()
	if err != nil {
		return nil, err
	}
	defer store.Close()
	logs, cat, err := j.readLogs(ctx, store, false, func(p catalog.Partition) bool {
		return p.Topic == o.Topic && (o.Partition < 0 || p.ID == o.Partition)
	})
	if err != nil {
		return nil, err
	}
	if logs, err = o.selectTopicID(logs); err != nil {
		return nil, err
	}
	for i := range logs {
		logs[i].Dir, logs[i].Offsets.Last = o.Dir, o.EndOffset
		if o.StartOffset >= 0 {
			logs[i].Offsets.First = o.StartOffset
		}
		if logs[i].Exists() {
			return nil, usageErrorf("%s exists: remove it, or choose another --dir", logs[i].Path())
		}
	}
	w, stop := j.newWriter(store, logs)
	defer stop()
	report := newReport(cat)
	report.Partitions, err = w.Write(ctx, logs)
	return report.finish(err, true)
}

// selectTopicID returns the logs of a single topic ID.
func (o ExportOptions) selectTopicID(logs []restore.Log) (chosen []restore.Log, err error) {
	ids := map[catalog.TopicID]string{}
	for _, l := range logs {
		if o.TopicID == "" || o.TopicID == l.TopicID.String() {
			chosen = append(chosen, l)
		}
		if stored := l.StoredAt().Format(time.RFC3339); stored > ids[l.TopicID] {
			ids[l.TopicID] = stored
		}
	}
	known := ""
	for id, stored := range ids {
		known += fmt.Sprintf("\n  --topic-id %s  last upload %s", id, stored)
	}
	switch {
	case len(logs) == 0:
		return nil, fmt.Errorf("no data found for topic %s", o.Topic)
	case len(chosen) == 0:
		return nil, usageErrorf("no data found for topic %s with ID %s; choose one of:%s", o.Topic, o.TopicID, known)
	case o.TopicID == "" && len(ids) > 1:
		return nil, usageErrorf("%d topics had the name %s; choose one of:%s", len(ids), o.Topic, known)
	}
	return chosen, nil
}
