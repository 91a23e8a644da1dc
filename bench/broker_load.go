package main

import (
	"context"
	"encoding/binary"
	"errors"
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
	"github.com/walbridge/walbridge/integration/harness/kafka"
)

const (
	// A batch fills the producer's default batch.size of 16 KiB.
	batchRecords = 16
	recordBytes  = 1000
	// The load needs several connections, because a broker processes each one's requests sequentially.
	connections     = 4
	probesPerSecond = 200
	produceTimeout  = 10 * time.Second
)

// brokerLoad produces to one broker with acks=1. It resends pre-encoded batches to minimize its own CPU usage.
type brokerLoad struct {
	broker  int
	clients []*kgo.Client
	ids     map[string]kadm.TopicID
	batch   []byte
	probe   []byte
}

// newBrokerLoad returns once the broker accepts records for all partitions.
func newBrokerLoad(ctx context.Context, b *kafka.Broker, ids map[string]kadm.TopicID) (*brokerLoad, error) {
	l := &brokerLoad{
		broker: b.ID, ids: ids, batch: recordBatch(batchRecords, recordBytes), probe: recordBatch(1, 100),
	}
	for range connections {
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Address()))
		if err != nil {
			l.close()
			return nil, err
		}
		l.clients = append(l.clients, client)
	}
	if err := l.awaitReady(ctx); err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

func (l *brokerLoad) awaitReady(ctx context.Context) error {
	return await.Until(ctx, 30*time.Second, "the broker accepts records", func(ctx context.Context) error {
		err := l.produce(ctx, 0, probeTopic, 0, l.probe)
		for partition := range int32(loadPartitions) {
			if err == nil {
				err = l.produce(ctx, 0, loadTopic, partition, l.batch)
			}
		}
		return err
	})
}

func (l *brokerLoad) close() {
	for _, client := range l.clients {
		client.Close()
	}
}

// recordBatch encodes a batch of format v2 with random values.
func recordBatch(records, size int) []byte {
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

// produce sends a batch and returns when the broker has acknowledged it.
func (l *brokerLoad) produce(ctx context.Context, connection int, topic string, partition int32, batch []byte) error {
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = 1, int32(produceTimeout.Milliseconds())
	request.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: l.ids[topic],
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
	}}
	response, err := l.clients[connection].Broker(l.broker).Request(ctx, request)
	if err != nil {
		return err
	}
	for _, t := range response.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("produce to %s-%d: %w", topic, partition, err)
			}
		}
	}
	return nil
}

// produceAtRate produces rate bytes per second in an open loop, plus the probes. It returns each latency in ms.
func (l *brokerLoad) produceAtRate(ctx context.Context, rate float64, d time.Duration) ([]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, d+produceTimeout)
	defer cancel()
	var group sync.WaitGroup
	var probeErr error
	group.Go(func() {
		_, probeErr = serviceTimes(time.Second/probesPerSecond, d, func(int) error {
			return l.produce(ctx, 0, probeTopic, 0, l.probe)
		})
	})
	interval := time.Duration(float64(len(l.batch)) / rate * float64(time.Second))
	times, err := serviceTimes(interval, d, func(i int) error {
		return l.produce(ctx, i%connections, loadTopic, int32(i%loadPartitions), l.batch)
	})
	group.Wait()
	return times, errors.Join(err, probeErr)
}

// maxThroughput saturates the broker and returns bytes per second.
func (l *brokerLoad) maxThroughput(ctx context.Context, d time.Duration) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, d+produceTimeout)
	defer cancel()
	rate, err := closedLoop(4*connections, d, func(worker int, n int64) error {
		return l.produce(ctx, worker%connections, loadTopic, int32(n%loadPartitions), l.batch)
	})
	return rate * float64(len(l.batch)), err
}
