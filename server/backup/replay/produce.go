package replay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// flushBytes and flushRecords bound the records that are buffered between two flushes.
	flushBytes   = 32 << 20
	flushRecords = 100_000
	// defaultBatchBytes is the client's default limit for the size of a batch.
	defaultBatchBytes = 1_000_012
)

// Produce appends the source's records from the positions on, with an idempotent producer and acks=all. It succeeds only if
// each record was acknowledged at the offset that follows its predecessor.
func (t *Target) Produce(ctx context.Context, source *Source, positions map[int32]Position) error {
	batchBytes := min(max(source.total().batchBytes(), defaultBatchBytes), t.maxMessageBytes)
	client, err := t.connect(
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(int32(batchBytes)),
		// If a batch fails, the client fails the partition's buffered records, but would send later ones. Buffering and
		// sending therefore alternate, so that a failure leaves no hole in the topic.
		kgo.ManualFlushing(),
		kgo.MaxBufferedRecords(flushRecords),
		kgo.UnknownTopicRetries(-1), // The brokers may not know the new topic yet.
		kgo.MetadataMinAge(250*time.Millisecond),
	)
	if err != nil {
		return err
	}
	defer client.Close()

	p := &producer{client: client, topic: t.topic, nextOffsets: map[int32]int64{}}
	firstOffsets := map[int32]int64{}
	for _, partition := range source.partitions {
		id := partition.log.ID
		p.nextOffsets[id] = positions[id].Records
		firstOffsets[id] = positions[id].nextOffset
	}
	err = source.read(ctx, firstOffsets, func(r *kgo.Record) error { return p.add(ctx, r) })
	if err == nil {
		err = p.flush(ctx)
	}
	if err != nil && !errors.Is(err, errDiverged) {
		return fmt.Errorf("%w; run this command again to continue", err)
	}
	return err
}

var (
	errDiverged = errors.New("another producer writes to the topic, or its log was truncated")
	errStalled  = errors.New("timed out waiting for acks; if the topic has the synchronous backup, check it with walbridge status")
)

// producer sends records in rounds, and checks their offsets.
type producer struct {
	client *kgo.Client
	topic  string
	// nextOffsets has the offset that the next acknowledged record of each partition must have.
	nextOffsets   map[int32]int64
	buffered      []*kgo.Record
	bufferedBytes int64
}

func (p *producer) add(ctx context.Context, r *kgo.Record) error {
	p.buffered = append(p.buffered, &kgo.Record{
		Topic: p.topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp,
	})
	p.bufferedBytes += sizeOf(r)
	if p.bufferedBytes < flushBytes && len(p.buffered) < flushRecords {
		return nil
	}
	return p.flush(ctx)
}

// flush sends the buffered records, and waits for their acks.
func (p *producer) flush(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(progressTimeout, func() { cancel(errStalled) })
	defer stalled.Stop()
	onAck := func(r *kgo.Record, err error) { // The client serializes these calls.
		if err == nil {
			err = p.checkOffset(r)
		}
		if err != nil {
			cancel(fmt.Errorf("partition %d: %w", r.Partition, err))
		}
		stalled.Reset(progressTimeout)
	}
	for _, r := range p.buffered {
		p.client.Produce(ctx, r, onAck)
	}
	flushErr := p.client.Flush(ctx)
	if flushErr != nil || ctx.Err() != nil {
		return fmt.Errorf("produce to topic %s: %w", p.topic, context.Cause(ctx))
	}
	p.buffered = nil
	p.bufferedBytes = 0
	return nil
}

func (p *producer) checkOffset(r *kgo.Record) error {
	want := p.nextOffsets[r.Partition]
	if r.Offset != want {
		return fmt.Errorf("%w: a record got offset %d instead of %d; replay into a new topic", errDiverged, r.Offset, want)
	}
	p.nextOffsets[r.Partition]++
	return nil
}
