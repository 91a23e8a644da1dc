package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/semaphore"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/internal/sleep"
)

// SteadyConfig configures a [Steady]. Client, Topic and Partitions are required.
type SteadyConfig struct {
	// Client holds the options of the producers and of the verifying consumer. They override the defaults.
	Client []kgo.Opt
	// Topic must have no other producers if it is verified.
	Topic string
	// Partitions is the topic's number of partitions, which are used round-robin.
	Partitions int
	// Producers is the number of clients. Default 1.
	Producers int
	// Rate is the total number of records per second. At zero, only [Steady.Send] produces.
	Rate float64
	// Bytes is the size of a record's value. The default and minimum is 100.
	Bytes int
	// Burst is the number of records that a producer sends at once. Default 1.
	Burst int
	// Poisson sends the bursts at random times, like independent users, instead of at a fixed interval.
	Poisson bool
	// Scatter sends each record to a random partition.
	Scatter bool
	// Sticky sends all records of a burst to the same partition.
	Sticky bool
	// Pipelined sends a burst without waiting for the previous one. Otherwise a stall lowers the rate.
	Pipelined bool
	// Backlog, if positive, is the most bursts of a Pipelined producer that await their acknowledgements. With a Rate that the
	// topic cannot sustain, the producer then always has a backlog, which does not grow.
	Backlog int
	// Transactional sends each burst in a transaction and aborts every fourth. It overrides Pipelined.
	Transactional bool
	// Acks defaults to kgo.AllISRAcks.
	Acks kgo.Acks
	// NonIdempotent disables idempotence, so that retries may duplicate records. acks=1 implies it.
	NonIdempotent bool
	// MayReorder accepts any order, as after the retries of a non-idempotent client with several requests in flight.
	MayReorder bool
	// Program, if set, sends the records instead of franz-go. It reads lines of "ID PARTITION HEX-VALUE" from standard
	// input, and prints "ID OFFSET" or "ID ERROR" for each. A value starts with its producer's number, in 8 bytes. The
	// program must apply Acks itself, and does not support Transactional.
	Program *process.Spec
	// Produce, if set, replaces [kgo.Client.Produce], with the same limits.
	Produce func(context.Context, *kgo.Record, func(*kgo.Record, error))
}

// Steady is a verifying producer. It produces numbered records at a constant rate, continues after errors, and tracks
// each record's outcome, offset and latency. Its methods are safe for concurrent use unless noted.
type Steady struct {
	cfg       SteadyConfig
	payloads  *payloads
	producers []*steadyProducer
	program   *program           // nil unless cfg.Program is set
	stop      context.CancelFunc // stops sending new records
	abort     context.CancelFunc // closes the clients, which fails the records in flight
	group     sync.WaitGroup
	hold      sync.RWMutex // read-locked by each burst in flight

	mu      sync.Mutex
	history [][]sentRecord // indexed by producer and sequence number
	pending map[*kgo.Record]time.Time
	acks    []Ack
	ends    map[int32]int64
	failed  int
	lastErr error
}

// steadyProducer is owned by one goroutine.
type steadyProducer struct {
	id, bursts int
	client     *kgo.Client
	connect    func() error // replaces client
}

// Ack is the time and the latency of a record's acknowledgement, or of the commit of its transaction.
type Ack struct {
	At      time.Time
	Latency time.Duration
}

// StartSteady starts the producers. The caller must call Close.
func StartSteady(cfg SteadyConfig) (*Steady, error) {
	cfg.Producers, cfg.Bytes, cfg.Burst = max(1, cfg.Producers), max(100, cfg.Bytes), max(1, cfg.Burst)
	cfg.Acks = cmp.Or(cfg.Acks, kgo.AllISRAcks())
	cfg.NonIdempotent = cfg.NonIdempotent || cfg.Acks != kgo.AllISRAcks()
	ctx, abort := context.WithCancel(context.Background())
	sending, stop := context.WithCancel(ctx)
	s := &Steady{
		cfg: cfg, payloads: newPayloads(cfg.Bytes), stop: stop, abort: abort,
		history: make([][]sentRecord, cfg.Producers), pending: map[*kgo.Record]time.Time{}, ends: map[int32]int64{},
	}
	if cfg.Program != nil {
		var err error
		if s.program, err = startProgram(ctx, *cfg.Program); err != nil {
			s.Close()
			return nil, err
		}
		s.cfg.Produce = s.program.produce
	}
	for id := range cfg.Producers {
		p := &steadyProducer{id: id}
		closeClient := func() {}
		p.connect = func() error {
			closeClient()
			client, err := kgo.NewClient(cfg.options(id)...)
			if err != nil {
				return fmt.Errorf("create a producer for %s: %w", cfg.Topic, err)
			}
			p.client, closeClient = client, sync.OnceFunc(client.Close)
			context.AfterFunc(ctx, closeClient)
			return nil
		}
		if err := p.connect(); err != nil {
			s.Close()
			return nil, err
		}
		s.producers = append(s.producers, p)
		if cfg.Rate > 0 {
			s.group.Go(func() { s.run(ctx, sending, p) })
		}
	}
	return s, nil
}

func (cfg *SteadyConfig) options(producer int) []kgo.Opt {
	opts := []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0),
		kgo.MaxBufferedBytes(64 << 20),
		kgo.RequiredAcks(cfg.Acks),
		kgo.UnknownTopicRetries(-1), // A new topic reaches the brokers asynchronously.
		// Find a new leader quickly.
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}
	if cfg.NonIdempotent {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	if cfg.Transactional {
		opts = append(opts, kgo.TransactionalID(fmt.Sprint(cfg.Topic, "-", producer)), kgo.TransactionTimeout(time.Minute))
	}
	return append(opts, cfg.Client...)
}

func (s *Steady) run(ctx, sending context.Context, p *steadyProducer) {
	interval := time.Duration(float64(s.cfg.Producers*s.cfg.Burst) / s.cfg.Rate * float64(time.Second))
	// Spread the producers over the interval.
	due := time.Now().Add(interval * time.Duration(p.id) / time.Duration(s.cfg.Producers))
	backlog := semaphore.NewWeighted(cmp.Or(int64(s.cfg.Backlog), math.MaxInt64))
	for sleep.For(sending, time.Until(due)) == nil && backlog.Acquire(sending, 1) == nil {
		s.hold.RLock()
		wait := s.send(ctx, p, s.cfg.Burst)
		finish := func() {
			defer backlog.Release(1)
			defer s.hold.RUnlock()
			_ = wait() // Reported by Err.
		}
		if s.cfg.Pipelined {
			s.group.Go(finish)
		} else {
			finish()
		}
		next := interval
		if s.cfg.Poisson {
			next = time.Duration(rand.ExpFloat64() * float64(interval))
		}
		if due = due.Add(next); time.Until(due) < -interval {
			due = time.Now()
		}
	}
}

// Send produces one burst of n records and waits for the result. It requires Rate 0, and calls must not overlap. If ctx
// ends first, the producer is closed.
func (s *Steady) Send(ctx context.Context, n int) error {
	defer context.AfterFunc(ctx, s.abort)()
	return s.send(ctx, s.producers[0], n)()
}

// send starts a burst of n records. A transaction has already exited when it returns.
func (s *Steady) send(ctx context.Context, p *steadyProducer, n int) (wait func() error) {
	first, records := s.newBurst(p, n)
	if s.cfg.Transactional {
		result, err := p.transact(ctx, records)
		if err != nil {
			err = errors.Join(err, p.connect()) // The next producer epoch ends an open transaction.
		}
		for i, r := range records {
			s.complete(p.id, first+i, r, result, err)
		}
		return func() error { return err }
	}
	produce := p.client.Produce
	if s.cfg.Produce != nil {
		produce = s.cfg.Produce
	}
	errs := make(chan error, n)
	for i, r := range records {
		produce(ctx, r, func(_ *kgo.Record, err error) {
			result := acked
			if err != nil {
				result = indeterminate
			}
			s.complete(p.id, first+i, r, result, err)
			errs <- err
		})
	}
	return func() (err error) {
		for range n {
			err = cmp.Or(err, <-errs)
		}
		return err
	}
}

// newBurst adds n records to the history, and returns them with the first one's sequence number.
func (s *Steady) newBurst(p *steadyProducer, n int) (first int, records []*kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first = len(s.history[p.id])
	for sequence := first; sequence < first+n; sequence++ {
		turn := p.id + sequence*s.cfg.Producers
		if s.cfg.Scatter {
			turn = rand.Int()
		} else if s.cfg.Sticky {
			turn = p.id + p.bursts
		} else if n > 1 {
			turn = p.id + sequence
		}
		partition := int32(turn % s.cfg.Partitions)
		r := &kgo.Record{Topic: s.cfg.Topic, Partition: partition, Value: s.payloads.encode(p.id, sequence)}
		records = append(records, r)
		s.history[p.id] = append(s.history[p.id], sentRecord{partition: partition, burst: p.bursts})
		s.pending[r] = time.Now()
	}
	p.bursts++
	return first, records
}

func (p *steadyProducer) transact(ctx context.Context, records []*kgo.Record) (outcome, error) {
	if err := p.client.BeginTransaction(); err != nil {
		return aborted, err
	}
	produceErr := p.client.ProduceSync(ctx, records...).FirstErr()
	commit := produceErr == nil && p.bursts%4 != 0
	err := p.client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	switch {
	case !commit:
		return aborted, errors.Join(produceErr, err)
	case err != nil:
		return indeterminate, err
	}
	return acked, nil
}

func (s *Steady) complete(producer, sequence int, r *kgo.Record, result outcome, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	sent := &s.history[producer][sequence]
	sent.outcome, sent.offset, sent.completed = result, r.Offset, now
	if result == acked {
		sent.partition = r.Partition // A partitioner may have chosen another one.
		s.acks = append(s.acks, Ack{At: now, Latency: now.Sub(s.pending[r])})
		s.ends[r.Partition] = r.Offset + 1
		s.payloads.recycle(r.Value)
	}
	if err != nil {
		s.failed++
		s.lastErr = err
	}
	delete(s.pending, r)
}

// Pause waits for the records in flight, and stops sending until release is called.
func (s *Steady) Pause() (release func()) {
	s.hold.Lock()
	return s.hold.Unlock
}

// Acks returns the acknowledgements after the given time, oldest first.
func (s *Steady) Acks(since time.Time) []Ack {
	s.mu.Lock()
	defer s.mu.Unlock()
	first, _ := slices.BinarySearchFunc(s.acks, since, func(a Ack, t time.Time) int { return a.At.Compare(t) })
	return slices.Clone(s.acks[first:])
}

// Acked returns the number of acknowledged records.
func (s *Steady) Acked() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.acks)
}

// EndOffsets returns the offset after each partition's most recently acknowledged record.
func (s *Steady) EndOffsets() map[int32]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.ends)
}

// AwaitAcks waits up to two minutes for n more acknowledged records.
func (s *Steady) AwaitAcks(ctx context.Context, n int) error {
	before := s.Acked()
	return await.Until(ctx, 2*time.Minute, "the producers of "+s.cfg.Topic+" make progress", func(context.Context) error {
		if got := s.Acked() - before; got < n {
			return errors.Join(fmt.Errorf("%d of %d records acknowledged", got, n), s.Err())
		}
		return nil
	})
}

// AwaitProgress is like AwaitAcks, but then also waits for the records in flight, so that no producer is stalled.
func (s *Steady) AwaitProgress(ctx context.Context, n int) error {
	if err := s.AwaitAcks(ctx, n); err != nil {
		return err
	}
	reached := time.Now()
	return await.Until(ctx, 2*time.Minute, "no producer of "+s.cfg.Topic+" is stalled", func(context.Context) error {
		now := time.Now()
		if age := s.MaxLatency(now); age > now.Sub(reached) {
			return fmt.Errorf("a record has been in flight for %v", age)
		}
		return nil
	})
}

// Err returns nil unless a record has failed. Verify tolerates failed records.
func (s *Steady) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed == 0 {
		return nil
	}
	return fmt.Errorf("%s: %d records failed, the last with: %w", s.cfg.Topic, s.failed, s.lastErr)
}

// MaxLatency returns the highest latency of the records that are in flight or were acknowledged after the given time.
func (s *Steady) MaxLatency(since time.Time) (longest time.Duration) {
	s.mu.Lock()
	for _, sent := range s.pending {
		longest = max(longest, time.Since(sent))
	}
	s.mu.Unlock()
	for _, ack := range s.Acks(since) {
		longest = max(longest, ack.Latency)
	}
	return longest
}

// Stop stops sending and waits for the records in flight. It fails them if ctx is done first.
func (s *Steady) Stop(ctx context.Context) error {
	s.stop()
	defer context.AfterFunc(ctx, s.abort)()
	s.group.Wait()
	return ctx.Err()
}

// Close stops sending and fails the records in flight.
func (s *Steady) Close() {
	s.abort()
	s.group.Wait()
}

// Verify is like Audit, but also fails if an acknowledged record is lost or an idempotent producer's is duplicated,
// or if the program has exited.
func (s *Steady) Verify(ctx context.Context) error {
	n, err := s.Audit(ctx)
	if err != nil {
		return err
	}
	if s.program != nil {
		err = s.program.ExitErr()
	}
	return errors.Join(n.verify(s.cfg), err)
}

// Audit consumes the topic and returns the lost and duplicated records. It fails if a record is corrupt, reordered, or
// not at its acknowledged offset, or if a transaction is aborted or partial but visible. Call Stop or Pause first.
func (s *Steady) Audit(ctx context.Context) (Anomalies, error) {
	s.mu.Lock()
	c := newChecker(s.cfg, s.history)
	s.mu.Unlock()
	client := s.cfg.Client
	if s.cfg.Transactional {
		client = append(slices.Clone(client), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if err := Read(ctx, client, Partitions(s.cfg.Partitions, s.cfg.Topic), c.observe); err != nil {
		return Anomalies{}, fmt.Errorf("read %s: %w", s.cfg.Topic, err)
	}
	return c.finish()
}
