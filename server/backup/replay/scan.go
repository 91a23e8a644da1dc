package replay

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// partition is one log of a Source, with the results of its scan.
type partition struct {
	log          catalog.Log
	period       Period
	decompressor kgo.Decompressor

	// nextOffset follows the last chunk that was read.
	nextOffset int64
	// replayable has the offsets that were read and decoded, and unreadable has the other stored offsets.
	replayable storedlog.Ranges
	unreadable []catalog.Gap
	// selected reaches from the first to the last record within the period. Its Last is -1 if there is none.
	selected storedlog.Range

	committed stats
	// open maps a producer ID to its transaction whose marker the scan has not reached yet.
	open map[int64]*transaction
	// uncommitted maps a producer ID to the offsets of its transactions without a commit marker.
	uncommitted map[int64]storedlog.Ranges
	result      Scanned
}

// transaction describes the batches of one transaction in a partition.
type transaction struct {
	offsets storedlog.Range
	stats   stats
}

func (p *partition) scanChunk(c catalog.Chunk) error {
	if c.Lost != nil {
		p.unreadable = append(p.unreadable, catalog.Gap{Range: c.Range, Reason: c.Lost.Error()})
		return nil //nolint:nilerr // The result reports the gap, and the other records are still replayed.
	}
	if c.First > p.nextOffset { // The gap may have had abort markers, so the next marker proves nothing about the records before it.
		p.abandonOpenTransactions()
	}
	p.nextOffset = c.Last + 1

	var undecodable storedlog.Ranges
	for batch, header := range recordbatch.All(c.Batches) {
		if err := p.scanBatch(batch, header); err != nil {
			undecodable = undecodable.Add(offsetsOf(header))
			reason := "the batch cannot be replayed, and only export returns it: " + err.Error()
			p.unreadable = append(p.unreadable, catalog.Gap{Range: offsetsOf(header), Reason: reason})
		}
	}
	for _, decoded := range undecodable.Gaps(c.Range) {
		p.replayable = p.replayable.Add(decoded)
	}
	return nil
}

// scanBatch counts the records of a batch. If it cannot decode all of them, it counts none.
func (p *partition) scanBatch(batch []byte, h recordbatch.Header) error {
	records, err := decode(batch, p.decompressor)
	txn := recordbatch.ParseTransaction(batch)
	if txn.IsControl {
		p.endTransaction(txn.ProducerID, slices.ContainsFunc(records, isCommitMarker))
		return err
	}

	counted := &p.committed
	if txn.IsTransactional {
		open := p.open[txn.ProducerID]
		if open == nil {
			open = &transaction{offsets: offsetsOf(h)}
			p.open[txn.ProducerID] = open
		}
		open.offsets.Last = h.LastOffset
		counted = &open.stats
	}
	for _, r := range records {
		switch {
		case r.Offset < p.log.Offsets.First: // DeleteRecords can split a batch.
		case !p.period.contains(r.Timestamp):
			p.result.OutsidePeriod++
		default:
			counted.add(r)
			p.selectOffset(r.Offset)
		}
	}
	return err
}

func isCommitMarker(r *kgo.Record) bool {
	var key kmsg.ControlRecordKey
	return key.ReadFrom(r.Key) == nil && key.Type == kmsg.ControlRecordKeyTypeCommit
}

// selectOffset extends p.selected to a later offset.
func (p *partition) selectOffset(offset int64) {
	if p.selected.Last < 0 {
		p.selected.First = offset
	}
	p.selected.Last = offset
}

// endTransaction ends a producer's open transaction, if it has one.
func (p *partition) endTransaction(producerID int64, isCommitted bool) {
	open := p.open[producerID]
	if open == nil {
		return
	}
	delete(p.open, producerID)
	if isCommitted {
		p.committed.merge(open.stats)
		return
	}
	p.uncommitted[producerID] = p.uncommitted[producerID].Add(open.offsets)
	p.result.Aborted += open.stats.records
}

// abandonOpenTransactions omits the open transactions, whose markers are not stored.
func (p *partition) abandonOpenTransactions() {
	for producerID, open := range p.open {
		p.uncommitted[producerID] = p.uncommitted[producerID].Add(open.offsets)
		if open.stats.records > 0 {
			p.result.Open += open.stats.records
			p.result.OpenTransactions = append(p.result.OpenTransactions, open.offsets.First)
		}
	}
	clear(p.open)
}

func (p *partition) finishScan() Scanned {
	p.abandonOpenTransactions()
	slices.Sort(p.result.OpenTransactions)
	p.result.Verdict = p.log.Verdict(p.replayable, p.unreadable)
	if p.result.OutsidePeriod > 0 {
		p.result.First = p.selected.First
		p.result.Next = p.selected.Last + 1
	}
	p.result.Records = p.committed.records
	return p.result
}

// stats has the properties of a set of records that decide whether a topic accepts and keeps them.
type stats struct {
	records int64
	// bytes is the sum of the records' sizes, and maxBytes is the largest one. See [sizeOf].
	bytes, maxBytes int64
	// oldest and newest are zero if no record has a timestamp.
	oldest, newest time.Time
}

// Upper bounds for the encoding of a record, in bytes (https://kafka.apache.org/documentation/#recordbatch).
const (
	recordOverhead = 23
	headerOverhead = 10
)

// sizeOf returns an upper bound for the size of an uncompressed record at the start of a batch.
func sizeOf(r *kgo.Record) int64 {
	size := recordOverhead + len(r.Key) + len(r.Value)
	for _, header := range r.Headers {
		size += headerOverhead + len(header.Key) + len(header.Value)
	}
	return int64(size)
}

func (s *stats) add(r *kgo.Record) {
	size := sizeOf(r)
	one := stats{records: 1, bytes: size, maxBytes: size}
	if r.Timestamp.UnixMilli() >= 0 { // Kafka uses -1 for a record without a timestamp.
		one.oldest = r.Timestamp
		one.newest = r.Timestamp
	}
	s.merge(one)
}

func (s *stats) merge(other stats) {
	s.records += other.records
	s.bytes += other.bytes
	s.maxBytes = max(s.maxBytes, other.maxBytes)
	if other.oldest.IsZero() {
		return
	}
	if s.oldest.IsZero() || other.oldest.Before(s.oldest) {
		s.oldest = other.oldest
	}
	if other.newest.After(s.newest) {
		s.newest = other.newest
	}
}
