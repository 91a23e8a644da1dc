package recovery

import (
	"context"
	"fmt"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal/catalog"
	"github.com/walbridge/walbridge/server/wal/rf1/fence"
)

// scan is the content of the objects of one scope.
type scan struct {
	logs map[fence.Partition]*catalog.Log
	pins *catalog.Pins
	// hasCorrupt is set if an object is corrupt in all buckets. It may have held records of any partition.
	hasCorrupt bool
}

func (r *Recoverer) scan(ctx context.Context, s scope, jobs []*job) (*scan, error) {
	wanted, brokers := map[fence.Partition]bool{}, map[int32]bool{r.opts.Guard.ID: true}
	var oldest *frame.ObjectID
	for _, j := range jobs {
		wanted[j.partition] = true
		if s == allObjects {
			for _, c := range j.history.Claims {
				brokers[c.Broker] = true
			}
			continue
		}
		x, err := frame.ParseExtent(j.GetCheckpoint().GetExtent())
		if err != nil {
			return nil, fmt.Errorf("checkpoint of partition %s: %w", j.partition, err)
		}
		if cluster := r.opts.Guard.Cluster; oldest == nil || x.Object.Name(cluster) < oldest.Name(cluster) {
			oldest = &x.Object
		}
	}
	cat := catalog.New(r.opts.Guard.Cluster, r.opts.Store, true, func(e *framev1.Entry) bool {
		return wanted[fence.Partition{TopicID: [16]byte(e.GetTopicId()), ID: e.GetPartition()}]
	})
	for broker := range brokers {
		if err := cat.ReadSince(ctx, broker, oldest, r.opts.MaxOpenTime); err != nil {
			return nil, err
		}
	}
	if cat.Corrupt > 0 {
		r.opts.Logger.Warn("possible data loss: RF=1 objects are corrupt in all buckets",
			"objects", cat.Corrupt, "first", cat.Problems[0].Object, "err", cat.Problems[0].Error)
	}
	found := &scan{logs: map[fence.Partition]*catalog.Log{}, pins: cat.Pins, hasCorrupt: cat.Corrupt > 0}
	for _, l := range cat.Logs() {
		found.logs[fence.Partition{TopicID: l.TopicID, ID: l.ID}] = &l
	}
	return found, nil
}

// describe combines a partition's sections, claims and pin.
func (s *scan) describe(j *job) (stored storedLog) {
	pin := s.pins.Of(j.partition.TopicID, j.partition.ID)
	if l := s.logs[j.partition]; l != nil {
		stored = storedLog{
			epochs: l.Epochs, start: l.Start, released: l.Released, offsets: l.Stored(), durable: l.Durable(),
		}
	} else if pin.GetLeaderEpoch() >= lastEpoch(j.local().usedEpochs()) { // All records may have expired.
		stored.start = pin.GetLogStartOffset()
	}
	stored.committed = j.history.Committed
	if pin.GetLeaderEpoch() >= j.history.Accepted { // A leader reports pins only after its recovery.
		stored.committed = max(stored.committed, pin.GetHighWatermark())
	}
	for _, c := range j.history.Claims {
		if c.LeaderEpoch > j.history.Accepted {
			stored.committed = max(stored.committed, c.HighWatermark)
		}
	}
	if n := len(stored.offsets); n > 0 && s.hasCorrupt { // No gap can be taken for an upload that was in flight.
		stored.committed = max(stored.committed, stored.offsets[n-1].First)
	}
	return stored
}
