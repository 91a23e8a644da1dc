// Package load produces records like real applications: plain, idempotent and transactional, some of them in aborted
// transactions, with every compression codec, with keys, headers and different sizes.
package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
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

// Topics returns the topics of the partitions, without duplicates.
func Topics(partitions []Partition) []string {
	var topics []string
	for _, p := range partitions {
		if !slices.Contains(topics, p.Topic) {
			topics = append(topics, p.Topic)
		}
	}
	return topics
}

// Config configures a load.
type Config struct {
	Brokers []string
	// Client has further options that a client needs to connect, such as a password.
	Client     []kgo.Opt
	Partitions []Partition
	// Records is the total number of records, including those of aborted transactions.
	Records int
	Seed    uint64
	// Acked, if set, is called for every acknowledged record, concurrently.
	Acked func()
}

// Codecs maps Kafka's names to compression codecs.
var Codecs = map[string]kgo.CompressionCodec{
	"none":   kgo.NoCompression(),
	"gzip":   kgo.GzipCompression(),
	"snappy": kgo.SnappyCompression(),
	"lz4":    kgo.Lz4Compression(),
	"zstd":   kgo.ZstdCompression(),
}

// timeout is how long an acknowledgement or the end of a transaction may take. limit is for records that the client
// cannot cancel, since they may be in the log.
const (
	timeout = 30 * time.Second
	limit   = 2 * timeout
)

// Run produces the load with one producer for each mode and codec, concurrently. It returns when every record is
// acknowledged, or with the first error, for example if a record is not acknowledged within a minute. If a connection
// breaks, a plain producer may write records twice.
func Run(ctx context.Context, cfg Config) error {
	modes := []mode{plain, idempotent, transactional}
	group, ctx := errgroup.WithContext(ctx)
	left, producers := cfg.Records, len(modes)*len(Codecs)
	for _, m := range modes {
		for codec := range Codecs {
			share := left / producers
			left, producers = left-share, producers-1
			group.Go(func() error {
				if err := produce(ctx, cfg, m, codec, share); err != nil {
					return fmt.Errorf("%s producer with codec %s: %w", m.name, codec, err)
				}
				return nil
			})
		}
	}
	return group.Wait()
}

func produce(ctx context.Context, cfg Config, m mode, codec string, records int) error {
	client, err := kgo.NewClient(slices.Concat(cfg.Client, m.options(codec), []kgo.Opt{
		kgo.SeedBrokers(cfg.Brokers...), kgo.AlwaysRetryEOF(),
		kgo.ProducerBatchCompression(Codecs[codec]),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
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
	return m.run(ctx, &producer{client: client, cfg: cfg, source: newSource(cfg, m.name+codec), left: records})
}

// producer is one client with its share of the load.
type producer struct {
	client *kgo.Client
	cfg    Config
	source *source
	left   int
}

// some produces the next few hundred records and waits for their acknowledgements.
func (p *producer) some(ctx context.Context) error {
	n := min(p.left, 100+p.source.rand.IntN(700))
	p.left -= n
	failed := make(chan error, n) // large enough that callbacks never block
	for range n {
		p.client.Produce(ctx, p.source.next(), func(r *kgo.Record, err error) {
			if err != nil {
				failed <- fmt.Errorf("produce to %s-%d: %w", r.Topic, r.Partition, err)
			} else if p.cfg.Acked != nil {
				p.cfg.Acked()
			}
		})
	}
	flush, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("records not acknowledged within %v", limit))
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
	rand       *rand.Rand
	partitions []Partition
	text       []byte
}

func newSource(cfg Config, name string) *source {
	var seed [32]byte
	copy(seed[:], fmt.Appendf(nil, "%d %s", cfg.Seed, name))
	s := &source{rand: rand.New(rand.NewChaCha8(seed)), partitions: cfg.Partitions}
	// Text that compresses about as well as real data.
	const letters = "etaoinshrdlu {}:,\"0123456789"
	for range 64 << 10 {
		s.text = append(s.text, letters[s.rand.IntN(len(letters))])
	}
	return s
}

// next returns a record for one of the partitions.
func (s *source) next() *kgo.Record {
	to := s.partitions[s.rand.IntN(len(s.partitions))]
	r := s.record()
	r.Topic, r.Partition = to.Topic, to.ID
	return r
}

// record returns a record without a partition. Most are small, one in 256 is large; some have no key, value or headers.
func (s *source) record() *kgo.Record {
	r := &kgo.Record{}
	if s.rand.IntN(8) > 0 {
		r.Key = s.cut(1 + s.rand.IntN(32))
	}
	switch s.rand.IntN(256) {
	case 0: // a tombstone
	case 1:
		r.Value = s.cut(s.rand.IntN(32 << 10))
	default:
		r.Value = s.cut(s.rand.IntN(512))
	}
	for range s.rand.IntN(3) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(s.cut(8)), Value: s.cut(s.rand.IntN(16))})
	}
	return r
}

func (s *source) cut(n int) []byte {
	at := s.rand.IntN(len(s.text) - n)
	return s.text[at : at+n]
}
