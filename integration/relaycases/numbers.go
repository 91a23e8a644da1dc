package relaycases

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/load"
)

// few is how many partitions a topic has that a case fills with numbered records.
const few = 3

// fill creates a topic that broker 1 leads, and sends it so many numbered records. Its name begins with the case's.
func (r *rig) fill(ctx context.Context, name string, records, bytes int) (topic string, err error) {
	topic = r.topic + "-" + name
	if err := r.bed.CreateTopicLedBy(ctx, topic, few, 1); err != nil {
		return "", err
	}
	return topic, r.send(ctx, topic, upTo(0, records), bytes)
}

// upTo returns the numbers from first up to, but without, end.
func upTo(first, end int) []int {
	var all []int
	for n := first; n < end; n++ {
		all = append(all, n)
	}
	return all
}

// numbered returns a record with random bytes. What compresses would travel differently.
func numbered(topic string, number, bytes int) *kgo.Record {
	value := make([]byte, bytes)
	_, _ = rand.NewChaCha8([32]byte{byte(number), byte(number >> 8)}).Read(value) // It never fails.
	binary.BigEndian.PutUint64(value, uint64(number))
	return &kgo.Record{Topic: topic, Partition: int32(number % few), Value: value}
}

// producer returns a client that sends records to the partitions that they name.
func (r *rig) producer(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat(r.bed.Client(), []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.UnknownTopicRetries(-1), // Brokers learn of a new topic one by one.
	}, more)...)
}

// send sends records with these numbers, and returns when all replicas that are in sync have them.
func (r *rig) send(ctx context.Context, topic string, numbers []int, bytes int, more ...kgo.Opt) error {
	client, err := r.producer(more...)
	if err != nil {
		return err
	}
	defer client.Close()
	var records []*kgo.Record
	for _, n := range numbers {
		records = append(records, numbered(topic, n, bytes))
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// has fails unless the topic has exactly the records with these numbers, and all its replicas are the same.
func (r *rig) has(ctx context.Context, topic string, want []int, client ...kgo.Opt) error {
	if _, err := r.bed.CompareReplicas(ctx, topic); err != nil {
		return err
	}
	var got []int
	err := load.Read(ctx, append(r.bed.Client(), client...), load.Partitions(few, topic), func(r *kgo.Record) {
		got = append(got, int(binary.BigEndian.Uint64(r.Value)))
	})
	if err != nil {
		return fmt.Errorf("read %s: %w", topic, err)
	}
	slices.Sort(got)
	for i := range max(len(got), len(want)) {
		if i >= len(got) || i >= len(want) || got[i] != want[i] {
			return fmt.Errorf("wrong records: %s has %d, not %d; they differ from the %d. on", topic, len(got), len(want), i+1)
		}
	}
	return nil
}
