// Package load generates Kafka traffic. [Run] produces a fixed number of records with every codec and producer type,
// [Stream] produces such records continuously, and [Steady] verifies its acknowledged records.
package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/integration/harness/kafka"
)

// Partition is a partition to produce to.
type Partition struct {
	Topic string
	ID    int32
}

// Partitions returns the first n partitions of each topic.
func Partitions(n int, topics ...string) []Partition {
	var partitions []Partition
	for _, topic := range topics {
		for id := range int32(n) {
			partitions = append(partitions, Partition{Topic: topic, ID: id})
		}
	}
	return partitions
}

// Config configures a load.
type Config struct {
	Brokers []string
	// Client holds additional client options, such as credentials.
	Client     []kgo.Opt
	Partitions []Partition
	// Records is the total number of records, including those of aborted transactions.
	Records int
	Seed    uint64
}

// Codecs maps Kafka's names to compression codecs.
var Codecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

// mode is a kind of producer.
type mode string

const (
	plain         mode = "plain"
	idempotent    mode = "idempotent"
	transactional mode = "transactional"
)

func (m mode) options(codec string) []kgo.Opt {
	opts := []kgo.Opt{kgo.ProducerBatchCompression(Codecs[codec]), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	switch m {
	case plain:
		return append(opts, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
	case transactional:
		return append(opts, kgo.TransactionalID("walbridge-load-"+codec), kgo.TransactionTimeout(timeout))
	}
	return opts
}

// timeout bounds an acknowledgement or the end of a transaction. flushTimeout also covers records in flight, which an
// idempotent client cannot cancel.
const (
	timeout      = 2 * time.Minute
	flushTimeout = 2 * timeout
)

// Run produces the load with one producer for each mode and codec, concurrently. It returns when every record is
// acknowledged, or with the first error, for example if a record is not acknowledged in time. If a connection
// breaks, a plain producer may write records twice.
func Run(ctx context.Context, cfg Config) error {
	modes := []mode{plain, idempotent, transactional}
	group, ctx := errgroup.WithContext(ctx)
	remaining, producers := cfg.Records, len(modes)*len(Codecs)
	for _, m := range modes {
		for codec := range Codecs {
			share := remaining / producers
			remaining, producers = remaining-share, producers-1
			group.Go(func() error {
				if err := produce(ctx, cfg, m, codec, share); err != nil {
					return fmt.Errorf("%s producer with codec %s: %w", m, codec, err)
				}
				return nil
			})
		}
	}
	return group.Wait()
}

func produce(ctx context.Context, cfg Config, m mode, codec string, records int) error {
	client, err := kafka.NewClient(cfg.Brokers, slices.Concat(cfg.Client, m.options(codec), []kgo.Opt{
		// The client fetches metadata before it retries, for example while the last transaction's markers are written.
		// By default it would wait up to 5 seconds.
		kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.UnknownTopicRetries(-1), // the topic may have just been created
		kgo.RecordDeliveryTimeout(timeout),
	})...)
	if err != nil {
		return err
	}
	defer client.Close()
	source := newSource(cfg.Seed, string(m)+codec)
	p := &producer{client: client, source: source, partitions: cfg.Partitions, remaining: records}
	for n := 0; p.remaining > 0 && err == nil; n++ {
		if m == transactional {
			err = p.transact(ctx, n%4 != 0) // Abort every fourth transaction, starting with the first.
		} else {
			err = p.sendBurst(ctx)
		}
	}
	return err
}

// producer is one client with its share of the load.
type producer struct {
	client     *kgo.Client
	source     *source
	partitions []Partition
	remaining  int
}

// transact sends a burst in a transaction, which it ends only after the records are in the log.
func (p *producer) transact(ctx context.Context, commit bool) error {
	if err := p.client.BeginTransaction(); err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}
	err := p.sendBurst(ctx)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errors.New("transaction did not end in time"))
	defer cancel()
	return errors.Join(err, p.client.EndTransaction(ctx, kgo.TransactionEndTry(commit && err == nil)))
}

// sendBurst produces a few hundred records and waits for their acknowledgements.
func (p *producer) sendBurst(ctx context.Context) error {
	n := min(p.remaining, 100+p.source.rand.IntN(700))
	p.remaining -= n
	failed := make(chan error, n) // large enough that callbacks never block
	for range n {
		to := p.partitions[p.source.rand.IntN(len(p.partitions))]
		p.client.Produce(ctx, p.source.record(to), func(r *kgo.Record, err error) {
			if err != nil {
				failed <- fmt.Errorf("produce to %s-%d: %w", r.Topic, r.Partition, err)
			}
		})
	}
	flush, cancel := context.WithTimeoutCause(ctx, flushTimeout, fmt.Errorf("records not acknowledged within %v", flushTimeout))
	defer cancel()
	if p.client.Flush(flush) != nil {
		return context.Cause(flush)
	}
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}

// source generates records; the same seed gives the same ones.
type source struct {
	rand *rand.Rand
	text []byte
}

func newSource(seed uint64, name string) *source {
	var key [32]byte
	copy(key[:], fmt.Appendf(nil, "%d %s", seed, name))
	s := &source{rand: rand.New(rand.NewChaCha8(key))}
	// Text that compresses about as well as real data.
	const letters = "etaoinshrdlu {}:,\"0123456789"
	for range 64 << 10 {
		s.text = append(s.text, letters[s.rand.IntN(len(letters))])
	}
	return s
}

// record returns the next record. Most are small, one in 256 is large; some have no key, value or headers.
func (s *source) record(to Partition) *kgo.Record {
	r := &kgo.Record{Topic: to.Topic, Partition: to.ID}
	if s.rand.IntN(8) > 0 {
		r.Key = s.randomText(1 + s.rand.IntN(32))
	}
	switch s.rand.IntN(256) {
	case 0: // a tombstone
	case 1:
		r.Value = s.randomText(s.rand.IntN(32 << 10))
	default:
		r.Value = s.randomText(s.rand.IntN(512))
	}
	for range s.rand.IntN(3) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(s.randomText(8)), Value: s.randomText(s.rand.IntN(16))})
	}
	return r
}

func (s *source) randomText(n int) []byte {
	at := s.rand.IntN(len(s.text) - n)
	return s.text[at : at+n]
}
