package chaos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/load"
)

// traffic is what some producers send to one topic. Each numbers its records, and knows what came of each.
type traffic struct {
	topic      string
	partitions int
	// bytes is a record's length, and burst how many a producer sends to one partition at a time.
	bytes, burst int
	// every is how long a producer waits between bursts or transactions.
	every time.Duration
	// transactions have a record for every partition, all with the transaction's number.
	transactions bool

	client    []kgo.Opt
	producers []*producer
	running   sync.WaitGroup
}

// outcome is what came of a record or of a transaction.
type outcome byte

const (
	unknown outcome = iota // It may be there.
	acked
	aborted
)

type producer struct {
	*traffic
	number int
	value  []byte

	mu       sync.Mutex
	outcomes []outcome // by the record's or the transaction's number
	last     error
	slowest  time.Duration // since it was asked for
}

// start starts the producers. They send until sending ends, and give up what is on its way when waiting ends.
func (t *traffic) start(sending, waiting context.Context, client []kgo.Opt, producers int) {
	t.client = client
	for number := range producers {
		p := &producer{traffic: t, number: number, value: make([]byte, t.bytes)}
		_, _ = rand.NewChaCha8([32]byte{byte(number)}).Read(p.value) // It never fails.
		t.producers = append(t.producers, p)
		run := p.run
		if t.transactions {
			run = p.transact
		}
		t.running.Go(func() { run(sending, waiting) })
	}
}

func (p *producer) connect(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(append(more, p.client...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(2*time.Millisecond),
		kgo.MaxBufferedRecords(500),
		// Otherwise the client begins a new sequence, and hides what went wrong.
		kgo.StopProducerOnDataLossDetected(),
		kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
}

// next returns the number of the next record or transaction.
func (p *producer) next() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outcomes = append(p.outcomes, unknown)
	return len(p.outcomes) - 1
}

func (p *producer) ended(number int, sent time.Time, o outcome, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outcomes[number] = o
	p.slowest = max(p.slowest, time.Since(sent))
	if err != nil {
		p.last = err
	}
}

func (p *producer) record(number, partition int) *kgo.Record {
	value := append([]byte(nil), p.value...)
	binary.BigEndian.PutUint64(value, uint64(p.number))
	binary.BigEndian.PutUint64(value[8:], uint64(number))
	return &kgo.Record{Topic: p.topic, Partition: int32(partition), Value: value}
}

// pause waits for the next burst. It reports false once there is none.
func (p *producer) pause(sending context.Context) bool {
	return await.Sleep(sending, p.every) == nil && sending.Err() == nil
}

// run sends bursts without waiting for their acknowledgements.
func (p *producer) run(sending, waiting context.Context) {
	client, err := p.connect()
	if err != nil {
		p.last = err
		return
	}
	defer client.Close()
	for burst := p.number; p.pause(sending); burst++ {
		for range p.burst {
			number, sent := p.next(), time.Now()
			client.Produce(waiting, p.record(number, burst%p.partitions), func(_ *kgo.Record, err error) {
				if err != nil {
					p.ended(number, sent, unknown, err)
				} else {
					p.ended(number, sent, acked, nil)
				}
			})
		}
	}
	_ = client.Flush(waiting) // Each record says what came of it.
}

// transact sends one transaction after the other, and aborts every fourth.
func (p *producer) transact(sending, waiting context.Context) {
	for sending.Err() == nil {
		client, err := p.connect(kgo.TransactionalID(fmt.Sprintf("chaos-%d", p.number)), kgo.TransactionTimeout(time.Minute))
		if err != nil {
			p.last = err
			return
		}
		for err == nil && p.pause(sending) {
			var o outcome
			number, sent := p.next(), time.Now()
			o, err = p.transaction(waiting, client, number)
			p.ended(number, sent, o, err)
		}
		client.Close() // After an error an application begins with a new client, too.
	}
}

func (p *producer) transaction(ctx context.Context, client *kgo.Client, number int) (outcome, error) {
	if err := client.BeginTransaction(); err != nil {
		return aborted, err
	}
	var records []*kgo.Record
	for partition := range p.partitions {
		records = append(records, p.record(number, partition))
	}
	produced := client.ProduceSync(ctx, records...).FirstErr()
	commit := produced == nil && number%4 != 0
	if err := client.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
		return unknown, errors.Join(produced, err)
	}
	if commit {
		return acked, nil
	}
	return aborted, produced
}

// count returns how many records or transactions were acknowledged, how many have an unknown outcome, and the last error.
func (t *traffic) count() (ack, open int, last error) {
	for _, p := range t.producers {
		p.mu.Lock()
		for _, o := range p.outcomes {
			switch o {
			case acked:
				ack++
			case unknown:
				open++
			}
		}
		if p.last != nil {
			last = p.last
		}
		p.mu.Unlock()
	}
	return ack, open, last
}

// slowest is the longest that a record or a transaction took of those that have ended since the last call.
func (t *traffic) slowest() (longest time.Duration) {
	for _, p := range t.producers {
		p.mu.Lock()
		longest = max(longest, p.slowest)
		p.slowest = 0
		p.mu.Unlock()
	}
	return longest
}

// mistakes counts mistakes by kind. first describes the first one.
type mistakes struct {
	count map[string]int
	first string
}

func (m *mistakes) add(what string, producer, number int) {
	if m.count == nil {
		m.count = map[string]int{}
		m.first = fmt.Sprintf("record %d of producer %d is %s", number, producer, what)
	}
	m.count[what]++
}

func (m *mistakes) err() error {
	if m.count == nil {
		return nil
	}
	return fmt.Errorf("wrong records: %s; in all %s", m.first, strings.Trim(fmt.Sprint(m.count), "map[]"))
}

// verify reads the topic as a consumer of committed records does. Every acknowledged record must be there once, in the
// order in which its producer sent it, and a transaction must be there whole or not at all. The producers must have ended.
func (t *traffic) verify(ctx context.Context) error {
	partitions := load.Partitions(t.partitions, t.topic)
	client := append([]kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}, t.client...)
	c := newCheck(t)
	if err := load.Read(ctx, client, partitions, func(r *kgo.Record) { c.see(r.Partition, r.Value) }); err != nil {
		return fmt.Errorf("read %s: %w", t.topic, err)
	}
	if err := c.end(); err != nil {
		return fmt.Errorf("%s: %w", t.topic, err)
	}
	return nil
}

// check compares what is in a topic with what its producers know.
type check struct {
	*traffic
	seen     [][]byte // how often, by producer and number
	last     map[[2]int]int
	mistakes mistakes
}

func newCheck(t *traffic) *check {
	c := &check{traffic: t, last: map[[2]int]int{}}
	for _, p := range t.producers {
		c.seen = append(c.seen, make([]byte, len(p.outcomes)))
	}
	return c
}

func (c *check) see(partition int32, value []byte) {
	if len(value) != c.bytes {
		c.mistakes.add(fmt.Sprintf("of %d bytes", len(value)), -1, -1)
		return
	}
	producer, number := int(binary.BigEndian.Uint64(value)), int(binary.BigEndian.Uint64(value[8:]))
	if producer >= len(c.seen) || number >= len(c.seen[producer]) {
		c.mistakes.add("unheard of", producer, number)
		return
	}
	c.seen[producer][number]++
	stream := [2]int{producer, int(partition)}
	if last, ok := c.last[stream]; ok && number <= last {
		c.mistakes.add("out of order", producer, number)
	}
	c.last[stream] = number
}

func (c *check) end() error {
	whole := byte(1)
	if c.transactions {
		whole = byte(c.partitions)
	}
	for producer, seen := range c.seen {
		for number, times := range seen {
			o := c.producers[producer].outcomes[number]
			switch {
			case times == 0 && o == acked:
				c.mistakes.add("lost", producer, number)
			case times > 0 && o == aborted:
				c.mistakes.add("there although it was aborted", producer, number)
			case times > whole:
				c.mistakes.add("there too often", producer, number)
			case times > 0 && times < whole:
				c.mistakes.add("not whole", producer, number)
			}
		}
	}
	return c.mistakes.err()
}
