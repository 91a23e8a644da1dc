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

	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/recordbatch"
)

// Comparison reads what the leaders have of each stored section.
type Comparison struct {
	logs *logs

	mu sync.Mutex
	// stored are the offsets that a quorum of zones has as the leader has them.
	stored map[partition]storedlog.Ranges
	report Report
}

// Report is what was found. Its fields are only ever added to.
type Report struct {
	// Same, Different and Gone count stored record batches: those that the leader has, too, those that it has with other
	// bytes, which must not be, and those that it does not have, since they were truncated or expired.
	Matched    int64 `json:"matched"`
	Mismatched int64 `json:"mismatched"`
	NotInLog   int64 `json:"not_in_log"`
	// Missing is how many offsets of partitions with one replica no quorum of zones has.
	Missing    int64       `json:"missing"`
	Partitions []Partition `json:"partitions"`
	// Problems are the first different batches.
	Problems []string `json:"problems,omitempty"`
}

// Partition is one of which something is stored.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Replicas  int    `json:"replicas"`
	// LogStart and LogEnd are the leader's log start offset and high watermark.
	LogStart int64 `json:"log_start"`
	LogEnd   int64 `json:"log_end"`
	// StoredFrom and StoredTo are the first and the last offset that a quorum of zones has.
	StoredFrom int64 `json:"stored_from"`
	StoredTo   int64 `json:"stored_to"`
	// Missing are records between them that are not stored. Those of a partition with several replicas may be: the agent
	// skips some if it is too far behind.
	Missing storedlog.Ranges `json:"missing,omitempty"`
}

// maxProblems bounds the report.
const maxProblems = 100

// New returns a Comparison with the cluster that the client is of.
func New(client *kgo.Client) *Comparison {
	return &Comparison{logs: newLogs(client), stored: map[partition]storedlog.Ranges{}}
}

// CompareFrame compares a frame's sections with the logs of their partitions' leaders. quorum says whether enough zones have it.
// It is safe for concurrent use.
func (c *Comparison) CompareFrame(ctx context.Context, f *frame.Frame, quorum bool) error {
	var of []int // entries
	var sections []*section
	for i, e := range f.Index.GetEntries() {
		if e.GetRestorable() { // What followers get is no backup, and other entries do not know their offsets.
			of = append(of, i)
			sections = append(sections, &section{
				partition: partition{kadm.TopicID(e.GetTopicId()), e.GetPartition()},
				next:      e.GetBaseOffset(), last: e.GetLastOffset(), limit: int32(e.GetLength()),
			})
		}
	}
	err := c.logs.read(ctx, sections)
	for i, s := range sections {
		if err == nil {
			err = c.compare(ctx, f.Index.GetEntries()[of[i]].GetTopic(), f.Entry(of[i]), s, quorum)
		}
	}
	if err != nil {
		return fmt.Errorf("compare with the topics: %w", err)
	}
	return nil
}

// compare looks for each stored batch in what the leader has.
func (c *Comparison) compare(ctx context.Context, topic string, bytes []byte, s *section, quorum bool) error {
	found := match(bytes, s)
	if len(found.different) > 0 {
		compacted, err := c.logs.isCompacted(ctx, topic)
		if err != nil {
			return err
		}
		if compacted { // Kafka has written these batches anew.
			found.gone, found.different = found.gone+int64(len(found.different)), nil
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.Matched += found.same
	c.report.NotInLog += found.gone
	c.report.Mismatched += int64(len(found.different))
	for _, d := range found.different {
		if len(c.report.Problems) < maxProblems {
			c.report.Problems = append(c.report.Problems, fmt.Sprintf(
				"%s-%d: offsets %d to %d differ from the leader's log", topic, s.partition.id, d.First, d.Last))
		}
	}
	if quorum {
		for _, one := range found.offsets {
			c.stored[s.partition] = c.stored[s.partition].Add(one)
		}
	}
	return nil
}

// found is what came of a stored section.
type found struct {
	same, gone int64
	offsets    storedlog.Ranges // of those that are the same
	different  storedlog.Ranges
}

// match compares stored batches with what the leader has.
func match(stored []byte, s *section) (f found) {
	log := map[int64][]byte{}
	for b, h := range recordbatch.All(s.log) {
		log[h.BaseOffset] = b
	}
	joined := false // Nothing lies between the batches of a section, even if offsets do.
	for b, h := range recordbatch.All(stored) {
		other, there := log[h.BaseOffset]
		same := there && bytes.Equal(b, other)
		switch theirs, _ := recordbatch.Parse(other); {
		case same:
			f.same++
			if joined {
				f.offsets[len(f.offsets)-1].Last = h.LastOffset
			} else {
				f.offsets = append(f.offsets, storedlog.Range{First: h.BaseOffset, Last: h.LastOffset})
			}
		case there && theirs.LeaderEpoch == h.LeaderEpoch:
			f.different = append(f.different, storedlog.Range{First: h.BaseOffset, Last: h.LastOffset})
		case h.BaseOffset < s.next:
			f.gone++
		} // What is left is above the high watermark and cannot be read yet.
		joined = same
	}
	return f
}

// Finish looks for records that are not stored: between the first and the last that are, or, if everything was compared,
// from the log's start. It is called after the last Frame has returned.
func (c *Comparison) Finish(ctx context.Context, everything bool) (Report, error) {
	c.report.Partitions = []Partition{}
	if err := c.finish(ctx, everything); err != nil {
		return c.report, fmt.Errorf("check for gaps: %w", err)
	}
	slices.SortFunc(c.report.Partitions, func(a, b Partition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return c.report, nil
}

func (c *Comparison) finish(ctx context.Context, everything bool) error {
	c.logs.forget() // Topics may have got other replicas.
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
		if err := c.missing(ctx, topic, id, start.Offset, end.Offset, everything); err != nil {
			return err
		}
	}
	return nil
}

// missing adds a partition to the report.
func (c *Comparison) missing(ctx context.Context, topic *kadm.TopicDetail, id partition, start, end int64, everything bool) error {
	have := c.stored[id]
	p := Partition{
		Topic: topic.Topic, Partition: id.id, Replicas: len(topic.Partitions[id.id].Replicas), LogStart: start, LogEnd: end,
		StoredFrom: have[0].First, StoredTo: have[len(have)-1].Last,
	}
	within := storedlog.Range{First: max(p.StoredFrom, start), Last: p.StoredTo}
	if everything && p.Replicas == 1 {
		within.First = start
	}
	for _, gap := range have.Gaps(within) {
		first, err := c.logs.first(ctx, id, gap)
		if err != nil {
			return err
		}
		if first > gap.Last {
			continue // The log has nothing there.
		}
		p.Missing = append(p.Missing, storedlog.Range{First: first, Last: gap.Last})
		if p.Replicas == 1 {
			c.report.Missing += gap.Last - first + 1
		}
	}
	c.report.Partitions = append(c.report.Partitions, p)
	return nil
}
