package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/internal/sleep"
)

// Stream produces a record to each of a topic's partitions every 10 ms, with producers of several kinds. It continues
// after errors, through elections, restarts and lost records.
type Stream struct {
	clients []*kgo.Client
	acked   []atomic.Int64 // by partition
	stop    context.CancelFunc
	running sync.WaitGroup
}

// StartStream starts the producers. The caller must call Close.
func StartStream(brokers []string, topic string, partitions int, seed uint64) (*Stream, error) {
	ctx, stop := context.WithCancel(context.Background())
	s := &Stream{acked: make([]atomic.Int64, partitions), stop: stop}
	for _, opts := range [][]kgo.Opt{plain.options("none"), plain.options("lz4"), idempotent.options("zstd")} {
		client, err := kafka.NewClient(brokers, append(opts,
			kgo.MaxBufferedRecords(700), // While brokers are down, further records are dropped.
			kgo.MetadataMinAge(100*time.Millisecond),
			kgo.MetadataMaxAge(time.Second), // Partitions may have just been added.
			kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
			kgo.RecordDeliveryTimeout(30*time.Second))...)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("create a producer: %w", err)
		}
		s.clients = append(s.clients, client)
	}
	s.running.Go(func() {
		for source := newSource(seed, "stream"); sleep.For(ctx, 10*time.Millisecond) == nil; {
			for _, p := range Partitions(partitions, topic) {
				client := s.clients[source.rand.IntN(len(s.clients))]
				client.TryProduce(context.Background(), source.record(p), s.complete)
			}
		}
	})
	return s, nil
}

func (s *Stream) complete(r *kgo.Record, err error) {
	if err == nil {
		s.acked[r.Partition].Add(1)
	}
}

// Acked returns the number of the partition's acknowledged records.
func (s *Stream) Acked(partition int32) int64 { return s.acked[partition].Load() }

// Stop stops producing and waits for the records in flight.
func (s *Stream) Stop(ctx context.Context) (err error) {
	s.stop()
	s.running.Wait()
	for _, client := range s.clients {
		err = errors.Join(err, client.Flush(ctx))
	}
	return err
}

// Close stops producing. Records in flight may or may not arrive.
func (s *Stream) Close() {
	s.stop()
	s.running.Wait()
	for _, client := range s.clients {
		client.Close()
	}
}
