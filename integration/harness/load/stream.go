package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// tick is how often a Stream produces a record to each partition.
const tick = 10 * time.Millisecond

// maxPending limits a Stream's records in flight: while brokers are down, it waits.
const maxPending = 2000

// Stream produces to a changing set of partitions. It continues after errors, through elections, restarts and lost
// records. All methods are safe for concurrent use.
type Stream struct {
	clients []*kgo.Client
	source  *source
	stop    context.CancelFunc
	done    chan struct{}

	mu           sync.Mutex
	active       map[Partition]bool
	pending      map[Partition]int
	acked        map[Partition]int64
	totalPending int
}

// StartStream starts producers of several kinds. They are idle until Add.
func StartStream(brokers []string, seed uint64) (*Stream, error) {
	ctx, stop := context.WithCancel(context.Background())
	s := &Stream{
		source: newSource(Config{Seed: seed}, "stream"), stop: stop, done: make(chan struct{}),
		active: map[Partition]bool{}, pending: map[Partition]int{}, acked: map[Partition]int64{},
	}
	for _, opts := range [][]kgo.Opt{
		append(plain.options(""), kgo.ProducerBatchCompression(kgo.NoCompression())),
		append(plain.options(""), kgo.ProducerBatchCompression(kgo.Lz4Compression())),
		append(idempotent.options(""), kgo.ProducerBatchCompression(kgo.ZstdCompression())),
	} {
		client, err := kafka.NewClient(brokers, append(opts,
			kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.MetadataMinAge(100*time.Millisecond),
			kgo.MetadataMaxAge(time.Second), // Partitions may have been added.
			kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
			kgo.RecordDeliveryTimeout(30*time.Second))...)
		if err != nil {
			s.closeClients()
			return nil, fmt.Errorf("create a producer: %w", err)
		}
		s.clients = append(s.clients, client)
	}
	go s.run(ctx)
	return s, nil
}

// Add starts producing to the partitions.
func (s *Stream) Add(partitions ...Partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range partitions {
		s.active[p] = true
	}
}

// Remove stops producing to all partitions of the topics, and waits for their records in flight. Then the topics can be
// deleted and created again.
func (s *Stream) Remove(ctx context.Context, topics ...string) error {
	for _, topic := range topics {
		for s.remove(topic) > 0 {
			if await.Sleep(ctx, tick) != nil {
				return fmt.Errorf("records of %s are in flight: %w", topic, context.Cause(ctx))
			}
		}
	}
	for _, client := range s.clients {
		client.PurgeTopicsFromProducing(topics...)
	}
	return nil
}

func (s *Stream) remove(topic string) (pending int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.active {
		if p.Topic == topic {
			delete(s.active, p)
		}
	}
	for p, n := range s.pending {
		if p.Topic == topic {
			pending += n
		}
	}
	return pending
}

// Acked returns the number of the partition's acknowledged records.
func (s *Stream) Acked(p Partition) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.acked[p]
}

// Close stops the stream. Records in flight may or may not arrive.
func (s *Stream) Close() {
	s.stop()
	s.closeClients()
	<-s.done
}

func (s *Stream) closeClients() {
	for _, client := range s.clients {
		client.Close()
	}
}

func (s *Stream) run(ctx context.Context) {
	defer close(s.done)
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for _, p := range s.due() {
			r := s.source.record()
			r.Topic, r.Partition = p.Topic, p.ID
			client := s.clients[s.source.rand.IntN(len(s.clients))]
			client.TryProduce(ctx, r, func(_ *kgo.Record, err error) { s.complete(p, err) })
		}
	}
}

// due returns the partitions that get a record now, and counts it as in flight.
func (s *Stream) due() []Partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	var due []Partition
	for p := range s.active {
		if s.totalPending < maxPending {
			s.totalPending++
			s.pending[p]++
			due = append(due, p)
		}
	}
	return due
}

func (s *Stream) complete(p Partition, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.totalPending--
	s.pending[p]--
	if err == nil {
		s.acked[p]++
	}
}
