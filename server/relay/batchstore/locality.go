package batchstore

import (
	"cmp"
	"slices"

	"github.com/walbridge/walbridge/server/relay/kafkaproto"
)

// followerPairs holds the last two followers that fetched each partition. Storing batches with the same followers
// adjacently lets each follower of a large cluster read a few ranges instead of the whole object.
type followerPairs map[kafkaproto.PartitionID][2]int32

// maxFollowerPairs exceeds the number of partitions that a broker leads. Beyond it, the map is reset to drop stale
// entries.
const maxFollowerPairs = 200_000

// sort returns the follower's partitions, ordered by their other follower.
func (n *followerPairs) sort(follower int32, all []kafkaproto.Partition) []kafkaproto.Partition {
	if *n == nil || len(*n) > maxFollowerPairs {
		*n = followerPairs{}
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
