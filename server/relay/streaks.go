package relay

import (
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
)

// maxFullStreak is the number of consecutive full responses for a partition after which records are sent inline. Object
// storage makes a fetch about ten times slower, and a follower that does not reach the log end offset within
// replica.lag.time.max.ms is removed from the ISR.
const maxFullStreak = 3

// fullStreaks counts, by partition, consecutive responses that reached the fetch size limit. Such a response ends in a
// partial batch or has at least partition_max_bytes.
type fullStreaks map[kafkaproto.PartitionID]int

// observe records a response and returns the partition's streak. maxBytes is the follower's partition_max_bytes.
func (f fullStreaks) observe(p kafkaproto.Partition, response []byte, maxBytes int) int {
	at := p.From
	for batch := range recordbatch.All(response[p.From:p.To]) {
		at += len(batch)
	}
	if at == p.To && at-p.From < maxBytes {
		delete(f, p.PartitionID)
		return 0
	}
	f[p.PartitionID]++
	return f[p.PartitionID]
}
