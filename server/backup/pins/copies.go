package pins

import (
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// maxOverdue limits [Copies.Overdue], so that the status fits into a message.
const maxOverdue = 1000

// Copies is what the pins that a broker has last stored in a quorum of buckets state about its compacted partitions.
type Copies struct {
	// Pinned has the IDs of the copies that the agent may now begin. GC could never release a section without a pin.
	Pinned [][]byte
	// Overdue names the partitions that the broker leads, and whose copy is overdue.
	Overdue []string
}

// Copies returns the result of this daemon's last successful write.
func (k *Keeper) Copies() Copies {
	if copies := k.copies.Load(); copies != nil {
		return *copies
	}
	return Copies{}
}

// copiesIn describes a write of a report. The stored pins also have those that the broker reported earlier.
func copiesIn(report, stored *framev1.PinSet) *Copies {
	copies := &Copies{}
	isCopied := map[catalog.Partition]bool{}
	for _, pin := range report.GetPartitions() {
		if catalog.IsCopied(pin) {
			isCopied[catalog.PartitionOfPin(pin)] = true
		}
		if pin.GetCopy() != nil && pin.GetUploaded() == nil {
			copies.Pinned = append(copies.Pinned, pin.GetTopicId())
		}
	}
	for _, pin := range stored.GetPartitions() {
		if partition := catalog.PartitionOfPin(pin); isCopied[partition] && catalog.IsCopyOverdue(pin) && len(copies.Overdue) < maxOverdue {
			copies.Overdue = append(copies.Overdue, partition.String())
		}
	}
	return copies
}
