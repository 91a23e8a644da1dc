// Package replay produces the records of stored logs into a topic of any Kafka cluster (ADR 49).
//
// [Source.Scan] first reads the logs, to find the outcome of their transactions and what their records require of a topic.
// A [Target] then finds out which records an interrupted replay has already written, creates or checks the topic, and produces
// the other records.
//
// The target topic is the only state of a replay: its partitions always hold a prefix of the selected records.
package replay

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/backup/restore"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// Period selects the records whose timestamp is at or after Since, and before Until. A zero time is no limit.
type Period struct{ Since, Until time.Time }

func (p Period) startsAfter(t time.Time) bool { return !p.Since.IsZero() && t.Before(p.Since) }
func (p Period) endsBefore(t time.Time) bool  { return !p.Until.IsZero() && !t.Before(p.Until) }

// Source reads the committed records of one topic's logs, within each log's Offsets and within a period.
type Source struct {
	store      catalog.Store
	partitions []*partition
	bytesRead  atomic.Int64
}

// NewSource returns a source that reads from store. Call Scan before any other method.
func NewSource(store catalog.Store, logs []restore.Log, period Period) *Source {
	s := &Source{store: store}
	for _, l := range logs {
		s.partitions = append(s.partitions, &partition{
			log:         l,
			period:      period,
			span:        l.Offsets,
			open:        map[int64]*transaction{},
			uncommitted: map[int64]storedlog.Ranges{},
		})
	}
	return s
}

// BytesRead returns the bytes that the current pass over the logs has read. It is safe for concurrent use.
func (s *Source) BytesRead() int64 { return s.bytesRead.Load() }

// Scanned describes the records that a source returns for one partition.
type Scanned struct {
	// Result has the offsets that were read, and those that are missing.
	restore.Result
	// Records is the number of selected records that are committed.
	Records int64
	// Uncommitted is the number of selected records in aborted and open transactions.
	Uncommitted int64
}

// Scan reads all logs once. Lost sections are reported in Result.Missing, not as an error.
func (s *Source) Scan(ctx context.Context) ([]Scanned, error) {
	var selections []catalog.Selection
	for _, p := range s.partitions {
		// The marker that ends a transaction may follow the selected offsets.
		toEnd := storedlog.Range{First: p.log.Offsets.First, Last: storedlog.MaxOffset}
		selections = append(selections, catalog.Selection{Log: &p.log.Log, Range: toEnd})
	}
	if err := s.readChunks(ctx, selections, (*partition).scanChunk); err != nil {
		return nil, err
	}
	var scanned []Scanned
	for _, p := range s.partitions {
		scanned = append(scanned, p.finishScan())
	}
	return scanned, nil
}

// total returns the statistics of all committed records. Its bytes are those of the largest partition.
func (s *Source) total() stats {
	var total stats
	var maxBytes int64
	for _, p := range s.partitions {
		total.merge(p.committed)
		maxBytes = max(maxBytes, p.committed.bytes)
	}
	total.bytes = maxBytes
	return total
}

// Oldest returns the earliest timestamp of the committed records, or the zero time if none has a timestamp.
func (s *Source) Oldest() time.Time { return s.total().oldest }

// read passes the committed records to yield, in order for each partition. offsets has the range to read of each partition
// number, and the other partitions are skipped. yield may keep the records.
func (s *Source) read(ctx context.Context, offsets map[int32]storedlog.Range, yield func(*kgo.Record) error) error {
	var selections []catalog.Selection
	for _, p := range s.partitions {
		wanted, isWanted := offsets[p.log.ID]
		if !isWanted {
			wanted.Last = -1
		}
		both, _ := p.span.Intersect(wanted)
		selections = append(selections, catalog.Selection{Log: &p.log.Log, Range: both})
	}
	return s.readChunks(ctx, selections, func(p *partition, c catalog.Chunk) error {
		wasReadable := p.readable.Overlaps(c.Range)
		if wasReadable != (c.Lost == nil) {
			return fmt.Errorf("the backup of offsets %d to %d has changed during the replay", c.First, c.Last)
		}
		for batch, header := range recordbatch.All(c.Batches) {
			if !p.isCommitted(batch, header) {
				continue
			}
			records, err := decode(bytes.Clone(batch))
			if err != nil {
				return err
			}
			for _, r := range records {
				isInRange := offsets[p.log.ID].Overlaps(offsetOf(r))
				if !isInRange || !p.selects(r) {
					continue
				}
				r.Partition = p.log.ID
				if err := yield(r); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// readChunks makes one pass over the logs. selections is indexed like s.partitions.
func (s *Source) readChunks(ctx context.Context, selections []catalog.Selection, use func(*partition, catalog.Chunk) error) error {
	s.bytesRead.Store(0)
	return catalog.ReadBatches(ctx, s.store, selections, func(i int, c catalog.Chunk) error {
		s.bytesRead.Add(int64(len(c.Batches)))
		p := s.partitions[i]
		if err := use(p, c); err != nil {
			return fmt.Errorf("%s: %w", p.log.Partition, err)
		}
		return nil
	})
}

var decompressor = kgo.DefaultDecompressor()

// decode returns the records of one batch, which refer to the batch's memory. It verifies the batch's checksum.
func decode(batch []byte) ([]*kgo.Record, error) {
	options := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true}
	fetched, _ := kgo.ProcessFetchPartition(options, &kmsg.FetchResponseTopicPartition{RecordBatches: batch}, decompressor, nil)
	if fetched.Err != nil {
		header, _ := recordbatch.Parse(batch)
		return nil, fmt.Errorf("decode the batch at offset %d: %w", header.BaseOffset, fetched.Err)
	}
	return fetched.Records, nil
}

func offsetOf(r *kgo.Record) storedlog.Range { return storedlog.Range{First: r.Offset, Last: r.Offset} }

// isCommitted reports whether a consumer with isolation.level=read_committed would get the records of a batch.
func (p *partition) isCommitted(batch []byte, h recordbatch.Header) bool {
	txn := recordbatch.ParseTransaction(batch)
	if txn.IsControl {
		return false
	}
	ranges := p.uncommitted[txn.ProducerID]
	i, _ := slices.BinarySearchFunc(ranges, h.BaseOffset, func(r storedlog.Range, offset int64) int {
		return cmp.Compare(r.Last, offset)
	})
	isUncommitted := txn.IsTransactional && i < len(ranges) && ranges[i].First <= h.BaseOffset
	return !isUncommitted
}
