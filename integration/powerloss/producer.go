package powerloss

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/load"
)

// kind is one of producer, and the topic that it writes to.
type kind string

const (
	plain         kind = "plain"
	idempotent    kind = "idempotent"
	transactional kind = "transactional"
)

// some is how many records a producer sends before it waits for their acknowledgements.
const some = 50

// producer writes numbered records with acks=all until it is stopped, and knows which were acknowledged.
type producer struct {
	kind    kind
	brokers []string
	log     func(format string, args ...any)
	cancel  context.CancelFunc
	done    chan struct{}
	ending  chan struct{}
	end     func()

	mu    sync.Mutex
	acked map[int]bool
}

func startProducer(brokers []string, kind kind, log func(string, ...any)) *producer {
	ctx, cancel := context.WithCancel(context.Background())
	p := &producer{
		kind: kind, brokers: brokers, log: log, cancel: cancel, done: make(chan struct{}), ending: make(chan struct{}),
		acked: map[int]bool{},
	}
	p.end = sync.OnceFunc(func() { close(p.ending) })
	go p.run(ctx)
	return p
}

func (p *producer) options() []kgo.Opt {
	opts := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.ProducerLinger(0), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.UnknownTopicRetries(-1)}
	switch p.kind {
	case plain:
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1))
	case transactional:
		opts = append(opts, kgo.TransactionalID(string(p.kind)), kgo.TransactionTimeout(20*time.Second))
	}
	return opts
}

func (p *producer) run(ctx context.Context) {
	defer close(p.done)
	var client *kgo.Client
	for next := 0; ctx.Err() == nil; next += some {
		select {
		case <-p.ending:
			if client != nil {
				client.Close()
			}
			return
		default:
		}
		if client == nil {
			client, _ = kafka.NewClient(p.brokers, p.options()...) // The options are constant.
		}
		if p.produce(ctx, client, next) != nil {
			// A transaction whose outcome nobody knows: the next client ends it.
			client.Close()
			client = nil
		}
	}
	if client != nil {
		client.Close()
	}
}

// produce sends some records, from that number on, in one transaction if the producer has any.
func (p *producer) produce(ctx context.Context, client *kgo.Client, first int) error {
	if p.kind == transactional {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
	}
	var mu sync.Mutex
	var acked []int
	for n := first; n < first+some; n++ {
		padding := strings.Repeat("x", rand.IntN(2000))
		r := &kgo.Record{Topic: string(p.kind), Partition: int32(n % partitions), Value: []byte(strconv.Itoa(n) + " " + padding)}
		client.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				acked = append(acked, n)
			}
		})
	}
	if err := client.Flush(ctx); err != nil {
		return err
	}
	if p.kind == transactional {
		if err := client.EndTransaction(ctx, kgo.TransactionEndTry(len(acked) == some)); err != nil || len(acked) < some {
			return fmt.Errorf("%d of %d records: %w", len(acked), some, err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range acked {
		p.acked[n] = true
	}
	return nil
}

func (p *producer) acknowledged() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.acked)
}

// stop waits for the records in flight.
func (p *producer) stop(ctx context.Context) error {
	p.end()
	select {
	case <-p.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the %s producer still waits: %w", p.kind, ctx.Err())
	}
}

func (p *producer) close() {
	p.cancel()
	<-p.done
}

// count reads the topic, and adds what it finds.
func (p *producer) count(ctx context.Context, f *Figures) error {
	seen := map[int]bool{}
	var last [partitions]int
	client := []kgo.Opt{kgo.SeedBrokers(p.brokers...), kgo.AlwaysRetryEOF(), kgo.FetchIsolationLevel(kgo.ReadCommitted())}
	err := load.Read(ctx, client, load.Partitions(partitions, string(p.kind)), func(r *kgo.Record) {
		number, _, _ := strings.Cut(string(r.Value), " ")
		n, _ := strconv.Atoi(number) // It is one of ours.
		switch {
		case seen[n] && p.kind != plain:
			f.Duplicated++
		case !seen[n] && n < last[r.Partition]:
			f.Unordered++
		}
		seen[n] = true
		last[r.Partition] = max(last[r.Partition], n)
	})
	var lost []int
	for n := range p.acked {
		f.Acked++
		if !seen[n] {
			lost = append(lost, n)
		}
	}
	if f.Lost += len(lost); len(lost) > 0 {
		slices.Sort(lost)
		p.log("lost records of the %s producer, which are in partition n%%%d: %v", p.kind, partitions, lost)
	}
	return err
}
