package backuprestore

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/restore"
)

// ExportOptions select the records to export.
type ExportOptions struct {
	Topic string
	// TopicID is required if the topic was deleted and recreated.
	TopicID string
	// Partition is negative for all partitions.
	Partition int32
	// StartOffset is the first offset to export. A negative value means the log start offset, or the first
	// offset that tiered storage does not have.
	StartOffset int64
	// EndOffset is the last offset to export.
	EndOffset int64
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
	stored, err := j.readLogs(ctx, store, o.includes)
	if err != nil {
		return nil, err
	}
	logs, err := o.selectTopicID(stored.logs)
	if err != nil {
		return nil, err
	}
	for i := range logs {
		log := &logs[i]
		log.Dir = o.Dir
		log.Offsets.Last = o.EndOffset
		if o.StartOffset >= 0 {
			log.Offsets.First = o.StartOffset
		}
		if log.Exists() {
			return nil, usageErrorf("%s exists: remove it, or choose another --dir", log.Path())
		}
	}

	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, err
	}
	w, stopProgress := j.newWriter(store, logs)
	defer stopProgress()
	report := newReport(stored.catalog)
	report.Partitions, err = w.Write(ctx, logs)
	report.setResult(err)
	return report, err
}

func (o ExportOptions) includes(p catalog.Partition) bool {
	return p.Topic == o.Topic && (o.Partition < 0 || p.ID == o.Partition)
}

// selectTopicID returns the logs of a single topic ID. The logs have several IDs if the topic was deleted and
// recreated. The user must then choose an ID, so the error lists them.
func (o ExportOptions) selectTopicID(logs []restore.Log) ([]restore.Log, error) {
	if len(logs) == 0 {
		return nil, fmt.Errorf("no data found for topic %s", o.Topic)
	}
	var selected []restore.Log
	lastUploads := map[catalog.TopicID]time.Time{}
	for _, l := range logs {
		if o.TopicID == "" || o.TopicID == l.TopicID.String() {
			selected = append(selected, l)
		}
		if !l.StoredAt().Before(lastUploads[l.TopicID]) {
			lastUploads[l.TopicID] = l.StoredAt()
		}
	}

	choices := ""
	for id, lastUpload := range lastUploads {
		choices += fmt.Sprintf("\n  --topic-id %s  last upload %s", id, lastUpload.Format(time.RFC3339))
	}
	switch {
	case len(selected) == 0:
		return nil, usageErrorf("no data found for topic %s with ID %s; choose one of:%s", o.Topic, o.TopicID, choices)
	case o.TopicID == "" && len(lastUploads) > 1:
		return nil, usageErrorf("%d topics had the name %s; choose one of:%s", len(lastUploads), o.Topic, choices)
	}
	return selected, nil
}
