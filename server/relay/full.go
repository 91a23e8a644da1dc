package relay

import (
	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
)

// mostFull is how many responses in a row may be full for a partition before the next ones have records only. A response by way of the
// store takes ten times as long, and Kafka takes a follower that does not reach the log's end for 30 seconds for out of sync.
const mostFull = 3

// full counts the responses in a row that had no room for all records of a partition. Kafka cuts off the last batch then, or sends only
// one that is longer than the follower wants.
type full map[kafkaproto.PartitionID]int

// next returns the count of a partition after one more response. The follower wants at most so many bytes of it.
func (f full) next(p kafkaproto.Partition, response []byte, most int) int {
	at := p.From
	for batch := range recordbatch.All(response[p.From:p.To]) {
		at += len(batch)
	}
	if at == p.To && at-p.From < most {
		delete(f, p.PartitionID)
		return 0
	}
	f[p.PartitionID]++
	return f[p.PartitionID]
}
