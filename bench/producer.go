package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/bench/clients"
)

// producer resends one prebuilt batch at a fixed interval, round-robin over the partitions, so that it uses little CPU.
// Each of its connections has one request in flight.
type producer struct {
	topic      string
	partitions int
	batch      []byte
	// interval is the time between two requests.
	interval time.Duration
	acksMode kgo.Acks

	mu    sync.Mutex
	acked acks
}

// acks is acknowledged traffic.
type acks struct {
	bytes float64
	// latencies holds the duration of each request, in ms.
	latencies []float64
}

// startBulk produces batches of 64 KB with acks=1, at a rate in bytes per second, until the trial ends.
func (c *cluster) startBulk(t *trial, rate float64) *producer {
	batch := recordBatch(64)
	return c.startProducer(t, &producer{
		topic: bulkTopic, partitions: bulkPartitions, batch: batch, acksMode: kgo.LeaderAck(),
		interval: time.Duration(float64(len(batch)) / rate * float64(time.Second)),
	})
}

// startProbe produces single records with acks=all until the trial ends.
func (c *cluster) startProbe(t *trial, interval time.Duration) *producer {
	return c.startProducer(t, &producer{
		topic: probeTopic, partitions: 1, batch: recordBatch(1), acksMode: kgo.AllISRAcks(), interval: interval,
	})
}

func (c *cluster) startProducer(t *trial, p *producer) *producer {
	const connections, maxBacklog = 6, 250 * time.Millisecond
	start, id := time.Now(), c.topicIDs[p.topic]
	for first := range connections {
		client, err := kgo.NewClient(append(c.Client(), kgo.RequiredAcks(p.acksMode), kgo.DisableIdempotentWrite())...)
		require.NoError(t, err)
		t.stopWith(client.Close)
		t.background(func(running context.Context) error {
			for i := first; ; i += connections {
				wait := time.Until(start.Add(time.Duration(i) * p.interval))
				if wait < -maxBacklog { // Lower the rate instead of sending a burst.
					continue
				}
				select {
				case <-running.Done():
					return nil
				case <-time.After(wait):
				}
				if err := p.send(t.ctx, client.Broker(1), id, int32(i%p.partitions)); err != nil {
					return fmt.Errorf("produce to %s: %w", p.topic, err)
				}
			}
		})
	}
	return p
}

// send sends one request. franz-go sets its acks to those of the client.
func (p *producer) send(ctx context.Context, leader *kgo.Broker, id kadm.TopicID, partition int32) error {
	sent := time.Now()
	response, err := leader.Request(ctx, &kmsg.ProduceRequest{TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: p.topic, TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: p.batch}},
	}}})
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acked = acks{p.acked.bytes + float64(len(p.batch)), append(p.acked.latencies, millis(time.Since(sent)))}
	return nil
}

// take returns the traffic since the last call.
func (p *producer) take() (a acks) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a, p.acked = p.acked, acks{}
	return a
}

// recordBatch encodes a batch of format v2 with random values.
func recordBatch(records int) []byte {
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, LastOffsetDelta: int32(records - 1), FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: int32(records),
	}
	source := rand.NewChaCha8([32]byte{1})
	for i := range records {
		r := kmsg.Record{OffsetDelta: int32(i), Value: make([]byte, clients.RecordBytes)}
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
