package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/bench/clients"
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
func newBrokerLoad(t *trial, b *kafka.Broker, ids map[string]kadm.TopicID) *brokerLoad {
	l := &brokerLoad{
		broker: b.ID, ids: ids,
		batch: clients.RecordBatch(batchRecords, recordBytes), probe: clients.RecordBatch(1, 100),
	}
	for range connections {
		l.clients = append(l.clients, newKafkaClient(t, b))
	}
	require.NoError(t, await.Until(t.ctx, 30*time.Second, "the broker accepts records", func(ctx context.Context) error {
		err := l.produce(ctx, 0, probeTopic, 0, l.probe)
		for partition := range int32(loadPartitions) {
			if err == nil {
				err = l.produce(ctx, 0, loadTopic, partition, l.batch)
			}
		}
		return err
	}))
	return l
}

func newKafkaClient(t *trial, b *kafka.Broker) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Address()))
	require.NoError(t, err)
	t.stopWith(client.Close)
	return client
}

// produce sends a batch and returns when the broker has acknowledged it.
func (l *brokerLoad) produce(ctx context.Context, connection int, topic string, partition int32, batch []byte) error {
	return clients.Produce(ctx, l.clients[connection].Broker(l.broker), topic, l.ids[topic], batch, partition)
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
func (l *brokerLoad) maxThroughput(t *trial, d time.Duration) float64 {
	ctx, cancel := context.WithTimeout(t.ctx, d+produceTimeout)
	defer cancel()
	return float64(len(l.batch)) * closedLoop(t, 4*connections, d, func(worker int, n int64) error {
		return l.produce(ctx, worker%connections, loadTopic, int32(n%loadPartitions), l.batch)
	})
}
