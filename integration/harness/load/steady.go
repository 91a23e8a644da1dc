package load

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
)

// SteadyConfig configures a steady load. Topic, Partitions and Rate are required.
type SteadyConfig struct {
	// Client has the options to connect to the brokers.
	Client []kgo.Opt
	Topic  string
	// Partitions is the topic's number of partitions, used round-robin.
	Partitions int
	// Producers is the number of producers, each with its own connections and one record in flight. Default 1.
	Producers int
	// Rate is the total number of records per second. A producer waits for each acknowledgement, so a stall lowers the
	// rate.
	Rate float64
	// Bytes is the size of a record, and so roughly of a batch. Default 100.
	Bytes int
	// Acks is the producers' acks setting. Default kgo.AllISRAcks.
	Acks kgo.Acks
}

// Steady produces at a constant rate, whatever happens to the brokers, and records which records were acknowledged, and
// their latencies. All methods are safe for concurrent use.
type Steady struct {
	cfg       SteadyConfig
	producers []*steadyProducer
	stop      context.CancelFunc // stops sending new records
	abort     context.CancelFunc // cancels the records in flight
	group     sync.WaitGroup
	hold      sync.RWMutex // read-locked by each record in flight
}

// steadyProducer is one producer. Its records have its number and a sequence number.
type steadyProducer struct {
	number int
	client *kgo.Client
	value  []byte

	mu      sync.Mutex
	sent    int
	failed  map[int]error
	acks    []Ack
	pending time.Time // when the record in flight was sent
}

// Ack is an acknowledged record.
type Ack struct {
	At   time.Time
	Took time.Duration
}

// headerBytes is the length of the two numbers at the start of a record.
const headerBytes = 16

// StartSteady starts the load.
func StartSteady(cfg SteadyConfig) (*Steady, error) {
	cfg.Producers, cfg.Bytes = max(1, cfg.Producers), max(100, cfg.Bytes)
	if cfg.Acks == (kgo.Acks{}) {
		cfg.Acks = kgo.AllISRAcks()
	}
	sending, stop := context.WithCancel(context.Background())
	waiting, abort := context.WithCancel(context.Background())
	s := &Steady{cfg: cfg, stop: stop, abort: abort}
	for number := range cfg.Producers {
		client, err := kgo.NewClient(append(cfg.options(), cfg.Client...)...)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("client of the load: %w", err)
		}
		p := &steadyProducer{number: number, client: client, value: make([]byte, cfg.Bytes), failed: map[int]error{}}
		_, _ = rand.NewChaCha8([32]byte{byte(number)}).Read(p.value) // This never fails.
		s.producers = append(s.producers, p)
	}
	for _, p := range s.producers {
		s.group.Go(func() { s.run(sending, waiting, p) })
	}
	return s, nil
}

func (cfg *SteadyConfig) options() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0),
		kgo.RequiredAcks(cfg.Acks),
		// Find a new leader quickly.
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}
	if cfg.Acks != kgo.AllISRAcks() {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	return opts
}

func (s *Steady) run(sending, waiting context.Context, p *steadyProducer) {
	interval := time.Duration(float64(s.cfg.Producers) / s.cfg.Rate * float64(time.Second))
	// Spread the producers over the interval.
	due := time.Now().Add(interval * time.Duration(p.number) / time.Duration(s.cfg.Producers))
	for {
		if await.Sleep(sending, time.Until(due)) != nil {
			return
		}
		s.hold.RLock()
		p.send(waiting, s)
		s.hold.RUnlock()
		if due = due.Add(interval); time.Until(due) < -interval {
			due = time.Now()
		}
	}
}

// partition is where a producer's records go in turn.
func (s *Steady) partition(p *steadyProducer, number int) int32 {
	return int32((p.number + number*s.cfg.Producers) % s.cfg.Partitions)
}

func (p *steadyProducer) send(ctx context.Context, s *Steady) {
	p.mu.Lock()
	number := p.sent
	p.sent++
	sent := time.Now()
	p.pending = sent
	p.mu.Unlock()
	binary.BigEndian.PutUint64(p.value, uint64(p.number))
	binary.BigEndian.PutUint64(p.value[8:], uint64(number))
	record := &kgo.Record{Topic: s.cfg.Topic, Partition: s.partition(p, number), Value: p.value}
	err := p.client.ProduceSync(ctx, record).FirstErr()
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.pending = time.Time{}
	if err != nil {
		p.failed[number] = err
		return
	}
	p.acks = append(p.acks, Ack{At: now, Took: now.Sub(sent)})
}

// Hold waits for the records in flight, and stops sending until the returned function is called.
func (s *Steady) Hold() (release func()) {
	s.hold.Lock()
	return s.hold.Unlock
}

// Acks returns the acknowledged records since then, in no order.
func (s *Steady) Acks(since time.Time) []Ack {
	var all []Ack
	for _, p := range s.producers {
		p.mu.Lock()
		first := len(p.acks)
		for first > 0 && p.acks[first-1].At.After(since) {
			first--
		}
		all = append(all, p.acks[first:]...)
		p.mu.Unlock()
	}
	return all
}

// Acked returns the number of acknowledged records.
func (s *Steady) Acked() int {
	n := 0
	for _, p := range s.producers {
		p.mu.Lock()
		n += len(p.acks)
		p.mu.Unlock()
	}
	return n
}

// Longest returns the highest latency of the records that were in flight at that time or later, including those that
// still are.
func (s *Steady) Longest(since time.Time) time.Duration {
	var longest time.Duration
	for _, ack := range s.Acks(since) {
		longest = max(longest, ack.Took)
	}
	for _, p := range s.producers {
		p.mu.Lock()
		if !p.pending.IsZero() {
			longest = max(longest, time.Since(p.pending))
		}
		p.mu.Unlock()
	}
	return longest
}

// Stop ends the load and waits for the records in flight, until ctx ends.
func (s *Steady) Stop(ctx context.Context) error {
	s.stop()
	defer context.AfterFunc(ctx, s.abort)()
	s.group.Wait()
	return ctx.Err()
}

// Close ends the load at once. A client gives up records that may be in a log only when it is closed.
func (s *Steady) Close() {
	s.stop()
	s.abort()
	for _, p := range s.producers {
		p.client.Close()
	}
	s.group.Wait()
}

// Verify reads the topic. It fails if an acknowledged record is missing or, with acks=all, if one is there twice. Stop
// the load first.
func (s *Steady) Verify(ctx context.Context) error {
	n, err := s.Count(ctx)
	if err != nil {
		return err
	}
	if len(n.Lost) > 0 || n.Twice > 0 && s.cfg.Acks == kgo.AllISRAcks() {
		return fmt.Errorf("wrong records: %s: of %d acknowledged records %v", s.cfg.Topic, s.Acked(), n)
	}
	return nil
}

// Counted are acknowledged records that are missing, and how many are there more than once.
type Counted struct {
	Lost  []Lost
	Twice int
}

// Lost is a record that is missing.
type Lost struct {
	Partition int32
	Acked     time.Time
}

// String says when the missing records of each partition were acknowledged, to find out what happened then.
func (c Counted) String() string {
	s := fmt.Sprintf("%d are lost, and %d are there twice", len(c.Lost), c.Twice)
	byPartition := map[int32][]time.Time{}
	for _, l := range c.Lost {
		byPartition[l.Partition] = append(byPartition[l.Partition], l.Acked)
	}
	for _, id := range slices.Sorted(maps.Keys(byPartition)) {
		acked := byPartition[id]
		slices.SortFunc(acked, time.Time.Compare)
		s += fmt.Sprintf("; of partition %d %d that were acknowledged from %s to %s", id, len(acked),
			acked[0].Format(time.StampMilli), acked[len(acked)-1].Format(time.StampMilli))
	}
	return s
}

// Count reads the topic, and looks for every acknowledged record. Stop the load first.
func (s *Steady) Count(ctx context.Context) (n Counted, err error) {
	seen := make([][]int, len(s.producers))
	for i, p := range s.producers {
		seen[i] = make([]int, p.sent)
	}
	var unknown error
	err = Read(ctx, s.cfg.Client, Partitions(s.cfg.Partitions, s.cfg.Topic), func(r *kgo.Record) {
		if len(r.Value) < headerBytes {
			unknown = fmt.Errorf("%s-%d: the record at %d is not of this load", r.Topic, r.Partition, r.Offset)
			return
		}
		producer, number := binary.BigEndian.Uint64(r.Value), binary.BigEndian.Uint64(r.Value[8:])
		if producer >= uint64(len(seen)) || number >= uint64(len(seen[producer])) {
			unknown = fmt.Errorf("%s-%d: the record at %d was never sent", r.Topic, r.Partition, r.Offset)
			return
		}
		seen[producer][number]++
	})
	if err = errors.Join(err, unknown); err != nil {
		return n, fmt.Errorf("read %s: %w", s.cfg.Topic, err)
	}
	for i, p := range s.producers {
		acks := p.acks
		for number, times := range seen[i] {
			if times > 1 {
				n.Twice++
			}
			if p.failed[number] != nil || len(acks) == 0 {
				continue
			}
			if times == 0 {
				n.Lost = append(n.Lost, Lost{s.partition(p, number), acks[0].At})
			}
			acks = acks[1:]
		}
	}
	return n, nil
}
