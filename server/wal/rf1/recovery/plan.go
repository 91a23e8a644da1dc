package recovery

import (
	"math"
	"slices"

	"github.com/walbridge/walbridge/server/wal/catalog/storedlog"
)

// localLog describes the log on the new leader's disk.
type localLog struct {
	// epochs is the leader epoch history. start is the first required offset, and end is exclusive.
	epochs     []storedlog.Epoch
	start, end int64
	gaps       storedlog.Ranges
	// durableEnd is the offset up to which the log is known to be durable without reading the store.
	durableEnd int64
	// isFirstClaim is set if durable acks have never applied, so that any record may have been acknowledged.
	isFirstClaim bool
	// isTakeover is set if another replica was the leader and is still assigned, as during a failover.
	isTakeover bool
	// mayLackAcks is set if the previous leader is known to have run without durable acks.
	mayLackAcks bool
	// isReleased is set if durable acks have ended since the last recovery, so that the store may lack any later record.
	isReleased bool
}

// storedLog describes the stored records of a partition. The zero value is an empty store.
type storedLog struct {
	// epochs is the history of the last leader that stored a section.
	epochs []storedlog.Epoch
	// start is the log start offset. GC may delete offsets below released, because tiered storage has them.
	start, released  int64
	offsets, durable storedlog.Ranges
	// committed is a lower bound of the high watermark. A gap below it is a loss. A gap above it is an upload that was
	// in flight, so neither it nor any later record was acknowledged.
	committed int64
}

// plan makes a local log contain every acknowledged record.
type plan struct {
	// The log is truncated to from, or deleted and started there if restart is set. Then tail is appended, up to end.
	from, end int64
	restart   bool
	tail      storedlog.Ranges
	// lost has the committed offsets that the result lacks, and durable those that need no upload.
	lost, durable storedlog.Ranges
	// acked is set if records below it may have been acknowledged, although the store does not show that.
	acked int64
	// isOpenEnded is set if only the previous leader's disk shows whether there are records after end.
	isOpenEnded bool
}

// reconcile is the recovery policy: the history with the highest leader epoch wins, as between Kafka's replicas.
func reconcile(local localLog, stored storedLog) plan {
	var p plan
	// Kafka does not notice a segment that lost its end at a batch boundary. A committed gap that cannot be
	// repaired is left alone: it comes from compaction or from an accepted loss.
	for _, gap := range local.gaps {
		isUncommitted := gap.First >= stored.committed && !local.isFirstClaim
		if isUncommitted || !slices.Equal(stored.offsets.Gaps(gap), storedlog.Ranges{gap}) {
			p.protectLocal(local, stored, gap.First)
			local.end, stored.committed = gap.First, max(stored.committed, p.acked)
			break
		}
	}
	epochs := local.usedEpochs()
	common := commonEnd(epochs, local.end, stored.epochs)
	p.from, p.end = local.end, local.end
	if len(stored.epochs) == 0 || lastEpoch(epochs) <= lastEpoch(stored.epochs) {
		p.from = common
		if common < stored.start {
			p.from, p.restart = stored.start, true
		}
		p.appendTail(stored)
		common = p.end
	}
	neverStored := local.isFirstClaim && local.end == 0 && len(stored.offsets) == 0
	p.isOpenEnded = local.isTakeover && (local.mayLackAcks || neverStored) ||
		local.isReleased && local.end == 0 && (local.isTakeover || p.end > 0)
	if p.isOpenEnded {
		p.acked = max(p.acked, p.end+1)
		stored.committed = max(stored.committed, p.acked)
	}
	if p.end < stored.committed {
		p.lost = p.lost.Add(storedlog.Range{First: p.end, Last: stored.committed - 1})
	}
	retained := max(stored.start, stored.released) // GC may have deleted earlier offsets, whatever the checkpoint says.
	p.addDurable(max(local.start, retained), min(local.durableEnd, p.from))
	for _, r := range stored.durable {
		p.addDurable(max(r.First, retained), min(r.Last+1, common))
	}
	return p
}

// usedEpochs returns the leader epochs that have records.
func (l localLog) usedEpochs() []storedlog.Epoch {
	return slices.DeleteFunc(slices.Clone(l.epochs), func(e storedlog.Epoch) bool { return e.Start >= l.end })
}

// protectLocal accounts for the local records that a truncation to a gap removes. If they may have been acknowledged,
// the store must replace them, or they are a loss.
func (p *plan) protectLocal(local localLog, stored storedLog, gapStart int64) {
	p.acked = local.end
	if !local.isFirstClaim {
		p.acked = min(p.acked, max(stored.committed, local.durableEnd))
	}
	epochs := local.usedEpochs()
	common := commonEnd(epochs, local.end, stored.epochs)
	if lastEpoch(epochs) <= lastEpoch(stored.epochs) {
		p.acked = max(0, min(p.acked, common)) // A later leader has truncated the rest.
	} else if first := max(gapStart, common, stored.start); first < p.acked {
		// Any stored records at these offsets are those of a fenced leader.
		p.lost = p.lost.Add(storedlog.Range{First: first, Last: p.acked - 1})
	}
}

func (p *plan) appendTail(stored storedLog) {
	p.end = p.from
	for _, r := range stored.offsets {
		if r.Last < p.end {
			continue
		}
		if r.First > p.end {
			if p.end >= stored.committed {
				return
			}
			p.lost = p.lost.Add(storedlog.Range{First: p.end, Last: r.First - 1})
		}
		p.tail = append(p.tail, storedlog.Range{First: max(r.First, p.end), Last: r.Last})
		p.end = r.Last + 1
	}
}

func (p *plan) addDurable(start, end int64) {
	if start < end {
		p.durable = p.durable.Add(storedlog.Range{First: start, Last: end - 1})
	}
}

// commonEnd returns the offset up to which a local log agrees with the stored one, or -1 if they share no leader epoch.
// Two logs that share an epoch agree up to the lower of their end offsets for it (KIP-279).
func commonEnd(local []storedlog.Epoch, end int64, stored []storedlog.Epoch) int64 {
	if len(local) == 0 || len(stored) == 0 {
		return end
	}
	for i, e := range slices.Backward(local) {
		if j := slices.IndexFunc(stored, func(o storedlog.Epoch) bool { return o.Epoch == e.Epoch }); j >= 0 {
			return min(end, epochEnd(local, i), epochEnd(stored, j))
		}
	}
	return -1
}

func epochEnd(epochs []storedlog.Epoch, i int) int64 {
	if i+1 < len(epochs) {
		return epochs[i+1].Start
	}
	return math.MaxInt64
}

func lastEpoch(epochs []storedlog.Epoch) int32 {
	if len(epochs) == 0 {
		return -1
	}
	return epochs[len(epochs)-1].Epoch
}
