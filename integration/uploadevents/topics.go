package uploadevents

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/load"
)

// more is how many records each partition of a topic gets before and after an event.
const more = 50

// create creates a topic with a partition for each list of replicas, and begins to load it.
func (s *system) create(ctx context.Context, topic string, configs map[string]string, replicas ...[]int32) error {
	if err := s.bed.CreateTopicOn(ctx, topic, configs, replicas...); err != nil {
		return err
	}
	s.load.Add(load.Partitions(len(replicas), topic)...)
	return s.more(ctx, topic)
}

// topic describes a topic.
func (s *system) topic(ctx context.Context, topic string) (kadm.TopicDetail, error) {
	details, err := s.admin.Metadata(ctx, topic)
	if err != nil {
		return kadm.TopicDetail{}, fmt.Errorf("describe %s: %w", topic, err)
	}
	detail := details.Topics[topic]
	if detail.Err != nil {
		return kadm.TopicDetail{}, fmt.Errorf("describe %s: %w", topic, detail.Err)
	}
	return detail, nil
}

// awaitLeader waits until the broker leads partition 0 of the topic.
func (s *system) awaitLeader(ctx context.Context, topic string, broker int32) error {
	return await.Until(ctx, timeout, "the leader changes", func(ctx context.Context) error {
		detail, err := s.topic(ctx, topic)
		if leader := detail.Partitions[0].Leader; err == nil && leader != broker {
			err = fmt.Errorf("the leader of %s is %d, not %d", topic, leader, broker)
		}
		return err
	})
}

// awaitAlone waits until only the broker is in sync for partition 0 of the topic.
func (s *system) awaitAlone(ctx context.Context, topic string, broker int32) error {
	return await.Until(ctx, timeout, "the other replicas are missed", func(ctx context.Context) error {
		detail, err := s.topic(ctx, topic)
		if isr := detail.Partitions[0].ISR; err == nil && !slices.Equal(isr, []int32{broker}) {
			err = fmt.Errorf("%v are in sync for %s, not only %d", isr, topic, broker)
		}
		return err
	})
}

// more waits until brokers have acknowledged some more records of each partition of the topics.
func (s *system) more(ctx context.Context, topics ...string) error {
	for _, topic := range topics {
		var detail kadm.TopicDetail
		err := await.Until(ctx, timeout, "brokers know the topic", func(ctx context.Context) (err error) {
			detail, err = s.topic(ctx, topic)
			return err
		})
		if err != nil {
			return err
		}
		for id := range detail.Partitions {
			p := load.Partition{Topic: topic, ID: id}
			want := s.load.Acked(p) + more
			err := await.Until(ctx, timeout, "the load goes on", func(context.Context) error {
				if n := s.load.Acked(p); n < want {
					return fmt.Errorf("%d records of %s-%d are acknowledged, not yet %d", n, topic, id, want)
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// burst produces megabytes to partition 0 of the topic, beside the load, in batches of many records. It returns the
// offset of one in the middle of such a batch.
func (s *system) burst(ctx context.Context, topic string, megabytes int) (middle int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	value := make([]byte, 32<<10)
	for i := range value {
		value[i] = byte(i * i >> 3)
	}
	for range megabytes {
		var records []*kgo.Record
		for range (1 << 20) / len(value) {
			records = append(records, &kgo.Record{Topic: topic, Value: value})
		}
		results := s.producer.ProduceSync(ctx, records...)
		if err := results.FirstErr(); err != nil {
			return 0, fmt.Errorf("produce to %s: %w", topic, err)
		}
		middle = results[len(results)/2].Record.Offset
	}
	return middle, nil
}
