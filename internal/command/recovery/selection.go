package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/restore"
)

// Selection selects the records of an export or a replay.
type Selection struct {
	Topic string
	// TopicID is required if several topics had that name.
	TopicID string
	// Partition is negative for all partitions.
	Partition int32
	// StartOffset is the first offset. A negative value means the log start offset, or the first offset that tiered storage
	// does not have.
	StartOffset int64
	// EndOffset is the last offset.
	EndOffset int64
}

// storedTopic is a topic of which the buckets have records.
type storedTopic struct {
	cluster string
	name    string
	id      catalog.TopicID
	// logs has the partitions with stored records, in ascending order.
	logs    []restore.Log
	store   catalog.Store
	catalog *catalog.Catalog
}

// findTopics returns the topics with a name, or all topics if it is empty. It searches the configured cluster, or else all
// clusters. The caller must call closeStores, even after an error.
func (j Job) findTopics(ctx context.Context, name string) (topics []storedTopic, closeStores func(), err error) {
	var stores []catalog.Store
	closeStores = func() {
		for _, store := range stores {
			_ = store.Close()
		}
	}
	clusters, err := j.clustersToSearch(ctx)
	if err != nil {
		return nil, closeStores, err
	}
	for _, cluster := range clusters {
		job := j.inCluster(cluster)
		store, err := job.openStore()
		if err != nil {
			return nil, closeStores, err
		}
		stores = append(stores, store)
		stored, err := job.readLogs(ctx, store, func(p catalog.Partition) bool { return name == "" || p.Topic == name })
		if err != nil {
			return nil, closeStores, fmt.Errorf("cluster %s: %w", cluster, err)
		}
		logsByTopic := map[catalog.TopicID][]restore.Log{}
		for _, l := range stored.logs {
			logsByTopic[l.TopicID] = append(logsByTopic[l.TopicID], l)
		}
		for id, logs := range logsByTopic {
			topics = append(topics, storedTopic{cluster: cluster, name: logs[0].Topic, id: id, logs: logs, store: store, catalog: stored.catalog})
		}
	}
	slices.SortFunc(topics, func(a, b storedTopic) int {
		return cmp.Or(cmp.Compare(a.name, b.name), a.logs[0].StoredAt().Compare(b.logs[0].StoredAt()))
	})
	return topics, closeStores, nil
}

// clustersToSearch returns the configured cluster ID, or else all directories at the top of the buckets.
func (j Job) clustersToSearch(ctx context.Context) ([]string, error) {
	if j.Config.ClusterID != "" {
		return []string{j.Config.ClusterID}, nil
	}
	store, err := j.openStore()
	if err != nil {
		return nil, err
	}
	defer store.Close()
	clusters, err := store.Dirs(ctx, "")
	if err != nil {
		return nil, fmt.Errorf("list the clusters in the buckets: %w", err)
	}
	return clusters, nil
}

// chooseTopic returns the one topic that matches s.TopicID. If the user has to choose, the error lists the topics.
func (j Job) chooseTopic(ctx context.Context, topics []storedTopic, s Selection) (storedTopic, error) {
	if len(topics) == 0 {
		return storedTopic{}, fmt.Errorf("no data found for topic %s; walbridge backup replay without --topic lists the topics", s.Topic)
	}
	matching := slices.DeleteFunc(slices.Clone(topics), func(t storedTopic) bool {
		return s.TopicID != "" && s.TopicID != t.id.String()
	})
	if len(matching) == 1 {
		return matching[0], nil
	}

	listing, err := j.describeTopics(ctx, topics)
	if err != nil {
		return storedTopic{}, err
	}
	var table strings.Builder
	_ = listing.table().Print(&table) // A strings.Builder does not fail.
	choices := strings.TrimSuffix(table.String(), "\n")
	switch {
	case len(matching) == 0:
		return storedTopic{}, usageErrorf("no data found for topic %s with ID %s; choose another --topic-id:\n%s", s.Topic, s.TopicID, choices)
	case s.TopicID != "":
		return storedTopic{}, usageErrorf("%d clusters had this topic; choose one with --cluster-id:\n%s", len(matching), choices)
	}
	return storedTopic{}, usageErrorf("%d topics had the name %s; choose one with --topic-id:\n%s", len(matching), s.Topic, choices)
}

// allLogs returns the log of each known partition, in ascending order. A partition without stored records is known from its pin.
func (t storedTopic) allLogs() []restore.Log {
	logs := slices.Clone(t.logs)
	for _, pin := range t.catalog.Pins.OfTopic(t.id) {
		partition := catalog.Partition{Topic: t.name, ID: pin.GetPartition(), TopicID: t.id}
		if !slices.ContainsFunc(t.logs, func(l restore.Log) bool { return l.Partition == partition }) {
			logs = append(logs, restore.EmptyLog(partition, pin))
		}
	}
	slices.SortFunc(logs, func(a, b restore.Log) int { return a.Compare(b.Partition) })
	return logs
}

// partitionCount returns the number of partitions that the topic is known to have had.
func (t storedTopic) partitionCount() int32 {
	logs := t.allLogs()
	return logs[len(logs)-1].ID + 1
}

// reportUnknownPartitions reports the partitions that allLogs lacks, although a higher ID shows that they existed.
func (t storedTopic) reportUnknownPartitions(report *Report) {
	next := catalog.Partition{Topic: t.name, TopicID: t.id}
	for _, l := range t.allLogs() {
		if l.ID > next.ID {
			report.addLoss(next, fmt.Sprintf("the buckets have neither records nor a retention pin of partitions %d to %d", next.ID, l.ID-1))
		}
		next.ID = l.ID + 1
	}
}

// selectLogs returns the selected logs of a topic, and a report with the losses that those logs do not show.
func (j Job) selectLogs(topic storedTopic, s Selection) ([]restore.Log, *Report, error) {
	report := newReport(topic.catalog)
	var logs []restore.Log
	for _, l := range topic.allLogs() {
		if s.Partition >= 0 && l.ID != s.Partition {
			continue
		}
		l.Offsets.Last = s.EndOffset
		if s.StartOffset >= 0 {
			l.Offsets.First = s.StartOffset
		}
		logs = append(logs, l)

		pins := topic.catalog.Pins
		_, isEarlierVersion := j.LeaderEpochs[l.String()]
		if pins.IsDeleted(topic.id) && pins.Of(topic.id, l.ID) == nil && !isEarlierVersion {
			report.addLoss(l.Partition, "the topic was deleted, and no retention pin shows where its log ended")
		}
	}
	if len(logs) == 0 {
		return nil, nil, usageErrorf("no data found for partition %d of topic %s, which had %d partitions",
			s.Partition, s.Topic, topic.partitionCount())
	}
	if s.Partition < 0 {
		topic.reportUnknownPartitions(report)
	}
	for name, epoch := range j.LeaderEpochs {
		if !slices.ContainsFunc(logs, func(l restore.Log) bool { return l.String() == name && len(l.Sections) > 0 }) {
			return nil, nil, usageErrorf("--leader-epoch: no selected partition %s has data of epoch %d or earlier", name, epoch)
		}
	}
	return logs, report, nil
}
