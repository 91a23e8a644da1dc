package clients

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/integration/harness/await"
)

// RecordBatch encodes a batch of format v2 with random values.
func RecordBatch(records, size int) []byte {
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, LastOffsetDelta: int32(records - 1), FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: int32(records),
	}
	source := rand.NewChaCha8([32]byte{1})
	for i := range records {
		r := kmsg.Record{OffsetDelta: int32(i), Value: make([]byte, size)}
		_, _ = source.Read(r.Value) // It never fails.
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records = r.AppendTo(b.Records)
	}
	const fromLength, fromCRC, crc = 12, 21, 17
	encoded := b.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[fromLength-4:], uint32(len(encoded)-fromLength))
	binary.BigEndian.PutUint32(encoded[crc:], backends.Checksum(encoded[fromCRC:]))
	return encoded
}

// Produce sends a batch to each partition in one request. franz-go sets the request's acks to those of the client.
func Produce(ctx context.Context, to *kgo.Broker, topic string, id kadm.TopicID, batch []byte, ids ...int32) error {
	t := kmsg.ProduceRequestTopic{Topic: topic, TopicID: id}
	for _, partition := range ids {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: partition, Records: batch})
	}
	response, err := to.Request(ctx, &kmsg.ProduceRequest{TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{t}})
	if err != nil {
		return err
	}
	for _, t := range response.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("produce to %s-%d: %w", topic, p.Partition, err)
			}
		}
	}
	return nil
}

// bulkLoad is acks=1 traffic of prebuilt batches, one per request, round-robin over the partitions.
type bulkLoad struct {
	rate                     float64 // bytes per second
	batchRecords, partitions int
}

// startBulk produces to the topic until stop is called, and counts the acknowledged bytes. It calls fail on an error.
func (r *Relay) startBulk(ctx context.Context, topic string, l bulkLoad, fail func(error)) (stop func()) {
	const connections, maxBacklog = 6, 250 * time.Millisecond
	batch, id, start := RecordBatch(l.batchRecords, recordBytes), r.topicIDs[topic], time.Now()
	interval := time.Duration(float64(len(batch)) / l.rate * float64(time.Second))
	ctx, cancel := context.WithCancel(ctx)
	produce := func(first int) error {
		options := append(r.bed.Client(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		client, err := kgo.NewClient(options...)
		if err != nil {
			return err
		}
		defer client.Close()
		for i := first; ; i += connections {
			wait := time.Until(start.Add(time.Duration(i) * interval))
			if wait < -maxBacklog { // Lower the rate instead of sending a burst in a later measurement.
				continue
			}
			if err := await.Sleep(ctx, wait); err != nil {
				return err
			}
			if err := Produce(ctx, client.Broker(1), topic, id, batch, int32(i%l.partitions)); err != nil {
				return err
			}
			r.bulkBytes.Add(int64(len(batch)))
		}
	}
	var group sync.WaitGroup
	for i := range connections {
		group.Go(func() {
			if err := produce(i); ctx.Err() == nil {
				fail(fmt.Errorf("bulk load: %w", err))
			}
		})
	}
	return func() {
		cancel()
		group.Wait()
	}
}
