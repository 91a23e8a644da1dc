package topics

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/format/recordbatch"
	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

const (
	// timeout bounds the retries while a partition has no reachable leader.
	timeout      = time.Minute
	retryBackoff = 200 * time.Millisecond
)

// partition is keyed by topic ID, because topic names can be reused.
type partition struct {
	topic kadm.TopicID
	id    int32
}

// section tracks the fetch of an offset range from the partition leader.
type section struct {
	partition partition
	last      int64
	// next is the next offset to fetch. When done, it exceeds last or is at the end of the log.
	next int64
	// log holds the fetched batches.
	log []byte
	// maxBytes is the fetch size.
	maxBytes int32
	// firstOnly stops the fetch after one batch.
	firstOnly bool
	done      bool
}

// logReader fetches raw record batches from partition leaders. It is safe for concurrent use.
type logReader struct {
	client *kgo.Client
	admin  *kadm.Client

	mu sync.Mutex
	// topics caches metadata. A nil value marks a deleted topic.
	topics map[kadm.TopicID]*kadm.TopicDetail
	// starts caches the log start offsets of partitions that returned OFFSET_OUT_OF_RANGE.
	starts    map[partition]int64
	compacted map[string]bool
}

func newLogReader(client *kgo.Client) *logReader {
	return &logReader{
		client: client, admin: kadm.NewClient(client), topics: map[kadm.TopicID]*kadm.TopicDetail{},
		starts: map[partition]int64{}, compacted: map[string]bool{},
	}
}

// topic returns nil if the topic was deleted.
func (l *logReader) topic(ctx context.Context, id kadm.TopicID) (*kadm.TopicDetail, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if topic, known := l.topics[id]; known {
		return topic, nil
	}
	all, err := l.admin.Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the topics: %w", err)
	}
	l.topics[id] = nil
	for _, topic := range all.Topics {
		l.topics[topic.ID] = &topic
	}
	return l.topics[id], nil
}

func (l *logReader) invalidateMetadata() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.topics)
}

// read fetches the sections, retrying on retriable errors.
func (l *logReader) read(ctx context.Context, sections []*section) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var lastErr error
	for {
		byLeader, err := l.byLeader(ctx, sections)
		if err != nil {
			return errors.Join(err, lastErr)
		}
		if len(byLeader) == 0 {
			return nil
		}
		lastErr = nil
		for leader, group := range byLeader {
			if err := l.fetch(ctx, leader, group); err != nil {
				if !kerr.IsRetriable(err) && !kgo.IsRetryableBrokerErr(err) {
					return err
				}
				lastErr = err
				l.invalidateMetadata()
			}
		}
		if lastErr != nil {
			select {
			case <-time.After(retryBackoff):
			case <-ctx.Done():
				return fmt.Errorf("%w; last error: %w", ctx.Err(), lastErr)
			}
		}
	}
}

// byLeader groups unfinished sections by leader. It selects one per partition, the limit of a Fetch request.
func (l *logReader) byLeader(ctx context.Context, sections []*section) (map[int32]map[partition]*section, error) {
	all := map[int32]map[partition]*section{}
	for _, s := range sections {
		if start := l.start(s.partition); start > s.next {
			s.next, s.done = start, s.done || start > s.last
		}
		if s.done {
			continue
		}
		topic, err := l.topic(ctx, s.partition.topic)
		if err != nil {
			return nil, err
		}
		if topic == nil {
			s.next, s.done = s.last+1, true
			continue
		}
		leader := topic.Partitions[s.partition.id].Leader
		if all[leader] == nil {
			all[leader] = map[partition]*section{}
		}
		if all[leader][s.partition] == nil {
			all[leader][s.partition] = s
		}
	}
	return all, nil
}

// fetch sends one consumer Fetch request and returns the last partition error.
func (l *logReader) fetch(ctx context.Context, leader int32, sections map[partition]*section) error {
	if leader < 0 {
		return kerr.LeaderNotAvailable
	}
	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis, request.MinBytes = 100, 1
	for p, s := range sections {
		topic := kmsg.NewFetchRequestTopic()
		topic.TopicID = p.topic
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = p.id, s.next, s.maxBytes
		topic.Partitions = append(topic.Partitions, part)
		request.Topics = append(request.Topics, topic)
	}
	raw, err := l.client.Broker(int(leader)).RetriableRequest(ctx, request)
	if err != nil {
		return fmt.Errorf("fetch from broker %d: %w", leader, err)
	}
	response := raw.(*kmsg.FetchResponse)
	err = kerr.ErrorForCode(response.ErrorCode)
	for _, topic := range response.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			id := partition{topic.TopicID, p.Partition}
			s := sections[id]
			if s == nil {
				return fmt.Errorf("broker %d returned unrequested partition %d of topic %v", leader, id.id, id.topic)
			}
			if partitionErr := l.handleResponse(ctx, s, p); partitionErr != nil {
				err = fmt.Errorf("fetch partition %d of topic %v from broker %d: %w",
					id.id, id.topic, leader, partitionErr)
			}
		}
	}
	return err
}

// handleResponse appends the fetched batches to s.
func (l *logReader) handleResponse(ctx context.Context, s *section, p *kmsg.FetchResponseTopicPartition) error {
	switch err := kerr.ErrorForCode(p.ErrorCode); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		start, findErr := l.findStart(ctx, s.partition)
		s.done = findErr == nil && start <= s.next // The log was truncated below s.next.
		return findErr
	case err != nil:
		return err
	case len(p.RecordBatches) == 0:
		s.done = p.HighWatermark <= s.next
		return nil
	}
	before := s.next
	for batch, h := range recordbatch.All(p.RecordBatches) {
		if h.LastOffset >= s.next && h.BaseOffset <= s.last {
			s.log = append(s.log, batch...)
		}
		s.next = max(s.next, h.LastOffset+1)
	}
	if s.next == before {
		s.maxBytes = int32(min(2*int64(s.maxBytes), 1<<30)) // The first batch did not fit.
	}
	s.done = s.next > s.last || s.firstOnly && len(s.log) > 0
	return nil
}

// firstOffset returns the first offset in gap that exists in the leader's log, or gap.Last+1.
func (l *logReader) firstOffset(ctx context.Context, p partition, gap storedlog.Range) (int64, error) {
	s := &section{partition: p, next: gap.First, last: gap.Last, maxBytes: 1, firstOnly: true}
	if err := l.read(ctx, []*section{s}); err != nil {
		return 0, err
	}
	for _, h := range recordbatch.All(s.log) {
		return max(gap.First, h.BaseOffset), nil
	}
	return gap.Last + 1, nil
}

func (l *logReader) start(p partition) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.starts[p]
}

func (l *logReader) findStart(ctx context.Context, p partition) (int64, error) {
	topic, err := l.topic(ctx, p.topic)
	if err != nil {
		return 0, err
	}
	if topic == nil {
		return 0, kerr.UnknownTopicID
	}
	starts, err := l.admin.ListStartOffsets(ctx, topic.Topic)
	if err != nil {
		return 0, err
	}
	start, _ := starts.Lookup(topic.Topic, p.id)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.starts[p] = start.Offset
	return start.Offset, start.Err
}

// bounds returns the topics' log start offsets and high watermarks.
func (l *logReader) bounds(ctx context.Context, topics []string) (starts, ends kadm.ListedOffsets, err error) {
	if len(topics) == 0 {
		return nil, nil, nil // An empty list would select all topics.
	}
	if starts, err = l.admin.ListStartOffsets(ctx, topics...); err == nil {
		ends, err = l.admin.ListEndOffsets(ctx, topics...)
	}
	return starts, ends, errors.Join(err, starts.Error(), ends.Error())
}

// isCompacted reports whether the topic's cleanup.policy includes compact.
func (l *logReader) isCompacted(ctx context.Context, topic string) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if compacted, known := l.compacted[topic]; known {
		return compacted, nil
	}
	configs, err := l.admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return false, err
	}
	config, err := configs.On(topic, nil)
	if err = errors.Join(err, config.Err); err != nil {
		return false, fmt.Errorf("cleanup.policy of %s: %w", topic, err)
	}
	for _, c := range config.Configs {
		if c.Key == "cleanup.policy" {
			l.compacted[topic] = strings.Contains(c.MaybeValue(), "compact")
		}
	}
	return l.compacted[topic], nil
}
