package recovery

import (
	"context"
	"os"
)

// Export writes the selected partitions of a topic as directories in dir. The report is nil if it fails before writing.
func (j Job) Export(ctx context.Context, s Selection, dir string) (*Report, error) {
	topics, closeStores, err := j.findTopics(ctx, s.Topic)
	defer closeStores()
	if err != nil {
		return nil, err
	}
	topic, err := j.chooseTopic(ctx, topics, s)
	if err != nil {
		return nil, err
	}
	logs, report, err := j.selectLogs(topic, s)
	if err != nil {
		return nil, err
	}
	for i := range logs {
		logs[i].Dir = dir
		if logs[i].Exists() {
			return nil, usageErrorf("%s exists: remove it, or choose another --dir", logs[i].Path())
		}
	}

	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	w, stopProgress := j.newWriter(topic.store, logs)
	defer stopProgress()
	report.Partitions, err = w.Write(ctx, logs)
	report.setResult(err)
	return report, err
}
