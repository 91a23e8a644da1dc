package load

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// payloads generates record values: a producer ID, a sequence number, and random bytes that depend on both.
type payloads struct {
	size   int
	random []byte
	free   sync.Pool // keeps garbage collection out of the benchmarks
}

const payloadVariants = 1 << 20

func newPayloads(size int) *payloads {
	p := &payloads{size: size, random: make([]byte, size+payloadVariants)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(p.random) // Never fails.
	p.free.New = func() any { return new(make([]byte, size)) }
	return p
}

func (p *payloads) encode(producer, sequence int) []byte {
	value := *p.free.Get().(*[]byte)
	binary.BigEndian.PutUint64(value, uint64(producer))
	binary.BigEndian.PutUint64(value[8:], uint64(sequence))
	copy(value[16:], p.random[(producer+sequence*(p.size|1))%payloadVariants:])
	return value
}

func (p *payloads) decode(value []byte) (producer, sequence int, intact bool) {
	if len(value) != p.size {
		return 0, 0, false
	}
	producer, sequence = int(binary.BigEndian.Uint32(value[4:])), int(binary.BigEndian.Uint32(value[12:]))
	want := p.encode(producer, sequence)
	defer p.recycle(want)
	return producer, sequence, bytes.Equal(value, want)
}

func (p *payloads) recycle(value []byte) { p.free.Put(&value) }

type outcome byte

const (
	indeterminate outcome = iota // in flight or failed: may or may not be in the log
	acked
	aborted
)

// sentRecord is an entry in a producer's history.
type sentRecord struct {
	partition int32
	outcome   outcome
	burst     int
	offset    int64 // valid if acked
	completed time.Time

	// Set by the checker.
	copies        int
	foundAtOffset bool
}

// checker compares a topic's records with the producers' histories. It does no I/O.
type checker struct {
	cfg        SteadyConfig
	payloads   *payloads
	history    [][]sentRecord
	latest     map[[2]int]int // highest sequence number by producer and partition
	violations []string
}

func newChecker(cfg SteadyConfig, history [][]sentRecord) *checker {
	c := &checker{cfg: cfg, payloads: newPayloads(cfg.Bytes), latest: map[[2]int]int{}}
	for _, records := range history {
		c.history = append(c.history, slices.Clone(records))
	}
	return c
}

func (c *checker) report(partition int32, offset int64, violation string) {
	c.violations = append(c.violations, fmt.Sprintf("partition %d, offset %d: %s", partition, offset, violation))
}

// observe must be called in offset order within each partition.
func (c *checker) observe(r *kgo.Record) {
	producer, sequence, intact := c.payloads.decode(r.Value)
	if !intact {
		c.report(r.Partition, r.Offset, "corrupt payload")
		return
	}
	if producer >= len(c.history) || sequence >= len(c.history[producer]) {
		c.report(r.Partition, r.Offset, "record was never sent")
		return
	}
	sent, stream := &c.history[producer][sequence], [2]int{producer, int(r.Partition)}
	sent.copies++
	sent.foundAtOffset = sent.foundAtOffset || r.Offset == sent.offset
	// Without idempotence, a request that timed out can be appended after its successors.
	mayBeLate := c.cfg.MayReorder || sent.copies > 1 || c.cfg.NonIdempotent && sent.outcome == indeterminate
	switch {
	case r.Partition != sent.partition:
		c.report(r.Partition, r.Offset, "wrong partition")
	case sent.outcome == aborted:
		c.report(r.Partition, r.Offset, "aborted record is visible")
	case sequence < c.latest[stream] && !mayBeLate:
		c.report(r.Partition, r.Offset, "out of order")
	}
	c.latest[stream] = max(c.latest[stream], sequence)
}

func (c *checker) finish() (n Anomalies, err error) {
	for _, records := range c.history {
		for i, r := range records {
			if r.copies > 1 {
				n.Duplicates++
			}
			if r.outcome == acked && r.copies == 0 {
				n.Lost = append(n.Lost, Lost{r.partition, r.offset, r.completed})
			} else if r.outcome == acked && !r.foundAtOffset && c.cfg.Acks != kgo.LeaderAck() { // An earlier attempt may survive.
				c.report(r.partition, r.offset, "record moved from its acknowledged offset")
			}
			previous := records[max(0, i-1)]
			if c.cfg.Transactional && previous.burst == r.burst && (previous.copies == 0) != (r.copies == 0) {
				c.report(r.partition, r.offset, "partial transaction")
			}
		}
	}
	if total := len(c.violations); total > 0 {
		err = fmt.Errorf("%s: %d violations, starting with %q; %v", c.cfg.Topic, total, c.violations[:min(total, 5)], n)
	}
	return n, err
}

// Anomalies holds the lost records and the number of duplicated ones.
type Anomalies struct {
	Lost       []Lost
	Duplicates int
}

// Lost is an acknowledged record that is missing from the log.
type Lost struct {
	Partition int32
	Offset    int64
	Acked     time.Time
}

func (n Anomalies) verify(cfg SteadyConfig) error {
	if len(n.Lost) > 0 || n.Duplicates > 0 && !cfg.NonIdempotent {
		return fmt.Errorf("%s: %v", cfg.Topic, n)
	}
	return nil
}

// String includes the acknowledgement times of lost records, for correlation with the brokers' logs.
func (n Anomalies) String() string {
	s := fmt.Sprintf("records lost: %d, duplicated: %d", len(n.Lost), n.Duplicates)
	byPartition := map[int32][]Lost{}
	for _, l := range n.Lost {
		byPartition[l.Partition] = append(byPartition[l.Partition], l)
	}
	for _, id := range slices.Sorted(maps.Keys(byPartition)) {
		lost := byPartition[id]
		slices.SortFunc(lost, func(a, b Lost) int { return a.Acked.Compare(b.Acked) })
		first, last := lost[0], lost[len(lost)-1]
		s += fmt.Sprintf("; partition %d lost %d, from offset %d (acknowledged %s) to %d (%s)", id, len(lost),
			first.Offset, first.Acked.Format(time.StampMilli), last.Offset, last.Acked.Format(time.StampMilli))
	}
	return s
}
