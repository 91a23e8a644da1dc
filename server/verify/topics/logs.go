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

	"github.com/walbridge/walbridge/server/catalog/storedlog"
	"github.com/walbridge/walbridge/server/recordbatch"
)

const (
	// timeout is how long a partition may be without a leader that answers.
	timeout = time.Minute
	// pause is the time between two looks for a leader.
	pause = 200 * time.Millisecond
)

// partition identifies a partition of a topic, and not of another one that had the name before.
type partition struct {
	topic kadm.TopicID
	id    int32
}

// section is a run of offsets, and what the partition's leader has there.
type section struct {
	partition partition
	last      int64
	// next is the first offset that was not read yet. In the end it is beyond last, or where the log ends.
	next int64
	// log are whole batches.
	log []byte
	// limit is how many bytes are asked for.
	limit int32
	// one says that the first batch is enough.
	one  bool
	done bool
}

// logs read the partitions' logs from their leaders, byte for byte. All methods are safe for concurrent use.
type logs struct {
	client *kgo.Client
	admin  *kadm.Client

	mu sync.Mutex
	// topics are those that exist, and nil for one that does not.
	topics map[kadm.TopicID]*kadm.TopicDetail
	// starts are the log start offsets of those where something was looked for that has expired.
	starts    map[partition]int64
	compacted map[string]bool
}

func newLogs(client *kgo.Client) *logs {
	return &logs{
		client: client, admin: kadm.NewClient(client), topics: map[kadm.TopicID]*kadm.TopicDetail{},
		starts: map[partition]int64{}, compacted: map[string]bool{},
	}
}

// topic returns nil if the topic was deleted.
func (l *logs) topic(ctx context.Context, id kadm.TopicID) (*kadm.TopicDetail, error) {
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

// forget has the topics looked up again.
func (l *logs) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.topics)
}

// read reads what the leaders have of the sections.
func (l *logs) read(ctx context.Context, sections []*section) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last error
	for {
		byLeader, err := l.byLeader(ctx, sections)
		if err != nil {
			return errors.Join(err, last)
		}
		if len(byLeader) == 0 {
			return nil
		}
		last = nil
		for leader, of := range byLeader {
			if err := l.fetch(ctx, leader, of); err != nil {
				if !kerr.IsRetriable(err) && !kgo.IsRetryableBrokerErr(err) {
					return err
				}
				last = err
				l.forget()
			}
		}
		if last != nil {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return fmt.Errorf("%w; last error: %w", ctx.Err(), last)
			}
		}
	}
}

// byLeader returns the sections that are to be read next: one of each partition, since a request names each once.
func (l *logs) byLeader(ctx context.Context, sections []*section) (map[int32]map[partition]*section, error) {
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

// fetch sends one request, as a consumer does. It returns the last error of a partition.
func (l *logs) fetch(ctx context.Context, leader int32, sections map[partition]*section) error {
	if leader < 0 {
		return kerr.LeaderNotAvailable
	}
	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis, request.MinBytes = 100, 1
	for p, s := range sections {
		topic := kmsg.NewFetchRequestTopic()
		topic.TopicID = p.topic
		one := kmsg.NewFetchRequestTopicPartition()
		one.Partition, one.FetchOffset, one.PartitionMaxBytes = p.id, s.next, s.limit
		topic.Partitions = append(topic.Partitions, one)
		request.Topics = append(request.Topics, topic)
	}
	answer, err := l.client.Broker(int(leader)).RetriableRequest(ctx, request)
	if err != nil {
		return fmt.Errorf("fetch from broker %d: %w", leader, err)
	}
	response := answer.(*kmsg.FetchResponse)
	err = kerr.ErrorForCode(response.ErrorCode)
	for _, topic := range response.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			id := partition{topic.TopicID, p.Partition}
			s := sections[id]
			if s == nil {
				return fmt.Errorf("broker %d returned unrequested partition %d of topic %v", leader, id.id, id.topic)
			}
			if of := l.add(ctx, s, p); of != nil {
				err = fmt.Errorf("fetch partition %d of topic %v from broker %d: %w", id.id, id.topic, leader, of)
			}
		}
	}
	return err
}

// add takes what the leader has from s.next on.
func (l *logs) add(ctx context.Context, s *section, p *kmsg.FetchResponseTopicPartition) error {
	switch err := kerr.ErrorForCode(p.ErrorCode); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		start, err := l.findStart(ctx, s.partition)
		s.done = err == nil && start <= s.next // The log was truncated before it.
		return err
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
		s.limit = int32(min(2*int64(s.limit), 1<<30)) // Not even one whole batch.
	}
	s.done = s.next > s.last || s.one && len(s.log) > 0
	return nil
}

// first returns the first offset of a gap at which the leader has a record, or one beyond the gap.
func (l *logs) first(ctx context.Context, p partition, gap storedlog.Range) (int64, error) {
	s := &section{partition: p, next: gap.First, last: gap.Last, limit: 1, one: true}
	if err := l.read(ctx, []*section{s}); err != nil {
		return 0, err
	}
	for _, h := range recordbatch.All(s.log) {
		return max(gap.First, h.BaseOffset), nil
	}
	return gap.Last + 1, nil
}

func (l *logs) start(p partition) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.starts[p]
}

func (l *logs) findStart(ctx context.Context, p partition) (int64, error) {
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
func (l *logs) bounds(ctx context.Context, topics []string) (starts, ends kadm.ListedOffsets, err error) {
	if len(topics) == 0 {
		return nil, nil, nil // Kafka would take that for all.
	}
	if starts, err = l.admin.ListStartOffsets(ctx, topics...); err == nil {
		ends, err = l.admin.ListEndOffsets(ctx, topics...)
	}
	return starts, ends, errors.Join(err, starts.Error(), ends.Error())
}

// isCompacted reports whether Kafka may write the topic's batches anew.
func (l *logs) isCompacted(ctx context.Context, topic string) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if compacted, known := l.compacted[topic]; known {
		return compacted, nil
	}
	configs, err := l.admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return false, err
	}
	of, err := configs.On(topic, nil)
	if err = errors.Join(err, of.Err); err != nil {
		return false, fmt.Errorf("cleanup.policy of %s: %w", topic, err)
	}
	for _, c := range of.Configs {
		if c.Key == "cleanup.policy" {
			l.compacted[topic] = strings.Contains(c.MaybeValue(), "compact")
		}
	}
	return l.compacted[topic], nil
}
