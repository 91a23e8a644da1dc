// Package topics compares stored record batches with the topics that they came from.
package topics

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

// Comparison compares stored sections with the logs of the partition leaders.
type Comparison struct {
	logs *logReader

	mu sync.Mutex
	// stored holds the offsets that are quorum-durable and match the leader's log.
	stored map[partition]storedlog.Ranges
	report Report
}

// Report is the result of a Comparison. Its JSON form is CLI output and must stay backward compatible.
type Report struct {
	// Counts of stored batches. Mismatched batches differ from the leader's, which indicates corruption. NotInLog
	// batches were truncated, compacted or deleted by Kafka.
	Matched    int64 `json:"matched"`
	Mismatched int64 `json:"mismatched"`
	NotInLog   int64 `json:"not_in_log"`
	// Missing counts the offsets of RF=1 partitions that are not quorum-durable.
	Missing    int64       `json:"missing"`
	Partitions []Partition `json:"partitions"`
	// Problems describes the first 100 mismatches.
	Problems []string `json:"problems,omitempty"`
}

// Partition describes a partition with stored data.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Replicas  int    `json:"replicas"`
	// LogStart and LogEnd are the leader's log start offset and high watermark.
	LogStart int64 `json:"log_start"`
	LogEnd   int64 `json:"log_end"`
	// StoredFrom and StoredTo are the first and last quorum-durable offsets.
	StoredFrom int64 `json:"stored_from"`
	StoredTo   int64 `json:"stored_to"`
	// Missing lists the gaps. They are expected for replicated partitions, whose upload skips ahead when it lags.
	Missing storedlog.Ranges `json:"missing,omitempty"`
}

// maxProblems bounds the report.
const maxProblems = 100

// New returns a Comparison against the client's cluster.
func New(client *kgo.Client) *Comparison {
	return &Comparison{logs: newLogReader(client), stored: map[partition]storedlog.Ranges{}}
}

// CompareFrame compares a frame's sections with the leaders' logs. durable reports whether a quorum has the frame. It
// is safe for concurrent use.
func (c *Comparison) CompareFrame(ctx context.Context, f *frame.Frame, durable bool) error {
	var entryIndexes []int
	var sections []*section
	for i, e := range f.Index.GetEntries() {
		if e.GetRestorable() { // Other entries are not backups.
			entryIndexes = append(entryIndexes, i)
			sections = append(sections, &section{
				partition: partition{kadm.TopicID(e.GetTopicId()), e.GetPartition()},
				next:      e.GetBaseOffset(), last: e.GetLastOffset(), maxBytes: int32(e.GetLength()),
			})
		}
	}
	err := c.logs.read(ctx, sections)
	for i, s := range sections {
		if err == nil {
			err = c.compare(ctx, f.Index.GetEntries()[entryIndexes[i]].GetTopic(), f.Entry(entryIndexes[i]), s, durable)
		}
	}
	if err != nil {
		return fmt.Errorf("compare with the topics: %w", err)
	}
	return nil
}

// compare adds the result for one section to the report.
func (c *Comparison) compare(ctx context.Context, topic string, bytes []byte, s *section, durable bool) error {
	result := match(bytes, s)
	if len(result.mismatched) > 0 {
		compacted, err := c.logs.isCompacted(ctx, topic)
		if err != nil {
			return err
		}
		if compacted { // The log cleaner rewrote these batches.
			result.notInLog, result.mismatched = result.notInLog+int64(len(result.mismatched)), nil
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.Matched += result.matched
	c.report.NotInLog += result.notInLog
	c.report.Mismatched += int64(len(result.mismatched))
	for _, d := range result.mismatched {
		if len(c.report.Problems) < maxProblems {
			c.report.Problems = append(c.report.Problems, fmt.Sprintf(
				"%s-%d: offsets %d to %d differ from the leader's log", topic, s.partition.id, d.First, d.Last))
		}
	}
	if durable {
		for _, offsets := range result.offsets {
			c.stored[s.partition] = c.stored[s.partition].Add(offsets)
		}
	}
	return nil
}

type matchResult struct {
	matched, notInLog int64
	offsets           storedlog.Ranges // of the matched batches
	mismatched        storedlog.Ranges
}

// match compares stored batches with the fetched ones.
func match(stored []byte, s *section) (f matchResult) {
	log := map[int64][]byte{}
	for b, h := range recordbatch.All(s.log) {
		log[h.BaseOffset] = b
	}
	contiguous := false // Offset gaps within a section come from compaction and are not missing data.
	for b, h := range recordbatch.All(stored) {
		other, ok := log[h.BaseOffset]
		same := ok && bytes.Equal(b, other)
		switch theirs, _ := recordbatch.Parse(other); {
		case same:
			f.matched++
			if contiguous {
				f.offsets[len(f.offsets)-1].Last = h.LastOffset
			} else {
				f.offsets = append(f.offsets, storedlog.Range{First: h.BaseOffset, Last: h.LastOffset})
			}
		case ok && theirs.LeaderEpoch == h.LeaderEpoch:
			f.mismatched = append(f.mismatched, storedlog.Range{First: h.BaseOffset, Last: h.LastOffset})
		case h.BaseOffset < s.next:
			f.notInLog++
		} // Other batches are above the high watermark and cannot be fetched yet.
		contiguous = same
	}
	return f
}

// Finish checks for gaps between the first and last stored offsets and returns the report. If fullScan is set, RF=1
// partitions are checked from their log start offset. Call it after all calls of CompareFrame have returned.
func (c *Comparison) Finish(ctx context.Context, fullScan bool) (Report, error) {
	c.report.Partitions = []Partition{}
	if err := c.finish(ctx, fullScan); err != nil {
		return c.report, fmt.Errorf("check for gaps: %w", err)
	}
	slices.SortFunc(c.report.Partitions, func(a, b Partition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return c.report, nil
}

func (c *Comparison) finish(ctx context.Context, fullScan bool) error {
	c.logs.invalidateMetadata() // Partitions may have been reassigned.
	exist := map[partition]*kadm.TopicDetail{}
	names := map[string]bool{}
	for id := range c.stored {
		topic, err := c.logs.topic(ctx, id.topic)
		if err != nil {
			return err
		}
		if topic != nil {
			exist[id], names[topic.Topic] = topic, true
		}
	}
	starts, ends, err := c.logs.bounds(ctx, slices.Collect(maps.Keys(names)))
	if err != nil {
		return err
	}
	for id, topic := range exist {
		start, _ := starts.Lookup(topic.Topic, id.id)
		end, _ := ends.Lookup(topic.Topic, id.id)
		if err := c.addPartition(ctx, topic, id, start.Offset, end.Offset, fullScan); err != nil {
			return err
		}
	}
	return nil
}

// addPartition adds a partition to the report.
func (c *Comparison) addPartition(
	ctx context.Context, topic *kadm.TopicDetail, id partition, start, end int64, fullScan bool,
) error {
	have := c.stored[id]
	p := Partition{
		Topic: topic.Topic, Partition: id.id, Replicas: len(topic.Partitions[id.id].Replicas), LogStart: start,
		LogEnd: end, StoredFrom: have[0].First, StoredTo: have[len(have)-1].Last,
	}
	within := storedlog.Range{First: max(p.StoredFrom, start), Last: p.StoredTo}
	if fullScan && p.Replicas == 1 {
		within.First = start
	}
	for _, gap := range have.Gaps(within) {
		first, err := c.logs.firstOffset(ctx, id, gap)
		if err != nil {
			return err
		}
		if first > gap.Last {
			continue // The leader's log has the same gap.
		}
		p.Missing = append(p.Missing, storedlog.Range{First: first, Last: gap.Last})
		if p.Replicas == 1 {
			c.report.Missing += gap.Last - first + 1
		}
	}
	c.report.Partitions = append(c.report.Partitions, p)
	return nil
}
