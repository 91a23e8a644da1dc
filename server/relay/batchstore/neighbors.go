package batchstore

import (
	"cmp"
	"slices"

	"github.com/walbridge/walbridge/server/relay/kafkaproto"
)

// neighbors knows which two followers fetched each partition last. Batches that the same two need are put next to each
// other, so that in a cluster of many brokers each reads a few ranges of an object and not all of it.
type neighbors map[kafkaproto.PartitionID][2]int32

// maxNeighbors is more partitions than a broker leads. Those that it does not lead any more are forgotten with the others.
const maxNeighbors = 200_000

// sort returns the partitions that a follower fetches in the order of the other follower that needs them.
func (n *neighbors) sort(follower int32, all []kafkaproto.Partition) []kafkaproto.Partition {
	if *n == nil || len(*n) > maxNeighbors {
		*n = neighbors{}
	}
	type ordered struct {
		other int32
		kafkaproto.Partition
	}
	list := make([]ordered, len(all))
	for i, p := range all {
		k := p.PartitionID
		last := (*n)[k]
		if last[0] != follower {
			last = [2]int32{follower, last[0]}
			(*n)[k] = last
		}
		list[i] = ordered{last[1], p}
	}
	slices.SortStableFunc(list, func(a, b ordered) int { return cmp.Compare(a.other, b.other) })
	sorted := make([]kafkaproto.Partition, len(all))
	for i, o := range list {
		sorted[i] = o.Partition
	}
	return sorted
}
