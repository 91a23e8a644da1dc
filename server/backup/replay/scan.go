package replay

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/backup/catalog/storedlog"
	"github.com/walbridge/walbridge/server/backup/restore"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// partition is one log of a Source, with the results of its scan.
type partition struct {
	log    restore.Log
	period Period

	// span is log.Offsets, without the records at its start that precede the period and those at its end that follow it.
	span storedlog.Range
	// lastMarker is the highest offset at which the unread marker of a selected record may be, or 0. The offsets after both span
	// and lastMarker cannot be missing.
	lastMarker int64
	// hasReachedPeriod is set once the scan has seen a record that does not precede the period.
	hasReachedPeriod bool
	readable         storedlog.Ranges
	unreadable       []catalog.Gap

	committed stats
	// open maps a producer ID to its transaction whose marker the scan has not reached yet.
	open map[int64]*transaction
	// uncommitted maps a producer ID to the offsets of its transactions without a commit marker.
	uncommitted        map[int64]storedlog.Ranges
	uncommittedRecords int64
}

// transaction describes the batches of one transaction in a partition.
type transaction struct {
	offsets storedlog.Range
	stats   stats
}

func (p *partition) selects(r *kgo.Record) bool {
	return p.log.Offsets.Overlaps(offsetOf(r)) && !p.period.startsAfter(r.Timestamp) && !p.period.endsBefore(r.Timestamp)
}

func (p *partition) scanChunk(c catalog.Chunk) error {
	if c.Lost != nil {
		p.unreadable = append(p.unreadable, catalog.Gap{Range: c.Range, Reason: c.Lost.Error()})
		return nil // The result reports the gap, and the other records are still replayed.
	}
	followsGap := len(p.readable) > 0 && c.First > p.readable[len(p.readable)-1].Last+1
	if followsGap { // The gap may have had abort markers, so the next marker proves nothing about the records before it.
		p.abandonOpenTransactions(c.First - 1)
	}
	p.readable = p.readable.Add(c.Range)
	for batch, header := range recordbatch.All(c.Batches) {
		if err := p.scanBatch(batch, header); err != nil {
			return err
		}
	}
	return nil
}

func (p *partition) scanBatch(batch []byte, h recordbatch.Header) error {
	records, err := decode(batch)
	if err != nil {
		return err
	}
	txn := recordbatch.ParseTransaction(batch)
	if txn.IsControl {
		p.endTransaction(txn.ProducerID, slices.ContainsFunc(records, isCommitMarker))
		return nil
	}

	counted := &p.committed
	if txn.IsTransactional {
		open := p.open[txn.ProducerID]
		if open == nil {
			open = &transaction{offsets: storedlog.Range{First: h.BaseOffset}}
			p.open[txn.ProducerID] = open
		}
		open.offsets.Last = h.LastOffset
		counted = &open.stats
	}
	for _, r := range records {
		p.narrowSpan(r)
		if p.selects(r) {
			counted.add(r)
		}
	}
	return nil
}

func isCommitMarker(r *kgo.Record) bool {
	var key kmsg.ControlRecordKey
	return key.ReadFrom(r.Key) == nil && key.Type == kmsg.ControlRecordKeyTypeCommit
}

// narrowSpan updates p.span for the next record. Timestamps may be out of order.
func (p *partition) narrowSpan(r *kgo.Record) {
	if !p.period.startsAfter(r.Timestamp) {
		p.hasReachedPeriod = true
	}
	if !p.hasReachedPeriod {
		p.span.First = max(p.span.First, r.Offset+1)
	}
	if p.period.endsBefore(r.Timestamp) {
		p.span.Last = min(p.span.Last, r.Offset-1)
	} else {
		p.span.Last = p.log.Offsets.Last
	}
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
	p.uncommittedRecords += open.stats.records
}

// abandonOpenTransactions omits the open transactions, whose markers may be among the unread offsets up to lastUnread.
func (p *partition) abandonOpenTransactions(lastUnread int64) {
	for producerID, open := range p.open {
		if open.stats.records > 0 {
			p.lastMarker = lastUnread
		}
		p.endTransaction(producerID, false)
	}
}

func (p *partition) finishScan() Scanned {
	p.abandonOpenTransactions(storedlog.MaxOffset)
	result := p.resultOf(p.span)
	result.Bytes = p.log.Bytes(p.span)
	if p.lastMarker > max(p.span.Last, 0) {
		result.Missing = p.resultOf(storedlog.Range{First: p.span.First, Last: p.lastMarker}).Missing
	}
	return Scanned{Result: result, Records: p.committed.records, Uncommitted: p.uncommittedRecords}
}

// resultOf describes the readable records with the given offsets.
func (p *partition) resultOf(offsets storedlog.Range) restore.Result {
	narrowed := p.log
	narrowed.Offsets = offsets
	return narrowed.Result(p.readable.Within(offsets), p.unreadable)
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
