package replay

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// quietTime is how long a topic's logs must stay unchanged before a replay appends to them. A broker still processes the
// requests that a killed replay has sent.
const quietTime = time.Second

// Position is how far the replay of a partition has come.
type Position struct {
	// Records is the number of records that the target partition has.
	Records int64
	// nextOffset is the first offset of the stored log that remains to be replayed.
	nextOffset int64
}

// Resume returns the position of each partition that has records. It returns a [Refusal] unless those are the first records
// of the source. If onlySourcePartitions is set, it ignores the target's other partitions.
func (t *Target) Resume(ctx context.Context, source *Source, onlySourcePartitions bool) (map[int32]Position, error) {
	if t.partitions == 0 {
		return nil, nil
	}
	counts := map[int32]int64{}
	for _, p := range source.partitions {
		counts[p.log.ID] = p.committed.records
	}
	var partitions []int32
	for id := range t.partitions {
		_, isInSource := counts[id]
		if isInSource || !onlySourcePartitions {
			partitions = append(partitions, id)
		}
	}
	ends, err := t.logEndOffsets(ctx, partitions)
	if err != nil {
		return nil, err
	}
	quietUntil := time.After(quietTime)
	for _, id := range partitions {
		if ends[id] > counts[id] {
			return nil, t.otherRecords(id)
		}
	}

	present, err := t.digestTarget(ctx, ends)
	if err != nil {
		return nil, err
	}
	expected, err := digestSource(ctx, source, ends)
	if err != nil {
		return nil, err
	}
	positions := map[int32]Position{}
	for _, id := range slices.Sorted(maps.Keys(ends)) {
		if !slices.Equal(present[id].hash.Sum(nil), expected[id].hash.Sum(nil)) {
			return nil, t.otherRecords(id)
		}
		positions[id] = expected[id].Position
	}

	<-quietUntil
	laterEnds, err := t.logEndOffsets(ctx, partitions)
	if err != nil {
		return nil, err
	}
	if !maps.Equal(ends, laterEnds) {
		return nil, refusalf("another producer or replay is writing to topic %s: stop it, and run this command again", t.topic)
	}
	return positions, nil
}

func (t *Target) otherRecords(partition int32) error {
	return refusalf("%s-%d has other records, or has had some: choose a new topic with --to-topic. "+
		"To continue a replay, repeat its flags, with times instead of durations", t.topic, partition)
}

// logEndOffsets returns the log end offsets of the partitions that have had records. The high watermark would hide the
// records that a killed replay has appended, and that are not committed yet.
func (t *Target) logEndOffsets(ctx context.Context, partitions []int32) (map[int32]int64, error) {
	// These are ListOffsetsRequest.DEBUGGING_REPLICA_ID and LATEST_TIMESTAMP in Kafka.
	const debuggingReplicaID, latestTimestamp = -2, -1
	topic := kmsg.ListOffsetsRequestTopic{Topic: t.topic}
	for _, id := range partitions {
		partition := kmsg.NewListOffsetsRequestTopicPartition()
		partition.Partition = id
		partition.Timestamp = latestTimestamp
		topic.Partitions = append(topic.Partitions, partition)
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.ReplicaID = debuggingReplicaID
	request.Topics = append(request.Topics, topic)

	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	response, err := request.RequestWith(ctx, t.client)
	if err != nil {
		return nil, fmt.Errorf("list the offsets of topic %s: %w", t.topic, err)
	}
	ends := map[int32]int64{}
	for _, listed := range response.Topics {
		for _, p := range listed.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("list the offsets of %s-%d: %w", t.topic, p.Partition, err)
			}
			if p.Offset > 0 {
				ends[p.Partition] = p.Offset
			}
		}
	}
	return ends, nil
}

// digest summarizes the first records of a partition.
type digest struct {
	Position
	hash hash.Hash
}

func newDigests(counts map[int32]int64) map[int32]*digest {
	digests := map[int32]*digest{}
	for id := range counts {
		digests[id] = &digest{hash: sha256.New()}
	}
	return digests
}

// add hashes everything that a replay keeps of a record.
func (d *digest) add(r *kgo.Record) {
	d.Records++
	d.nextOffset = r.Offset + 1
	d.writeNumber(r.Timestamp.UnixMilli())
	d.writeBytes(r.Key)
	d.writeBytes(r.Value)
	d.writeNumber(int64(len(r.Headers)))
	for _, header := range r.Headers {
		d.writeBytes([]byte(header.Key))
		d.writeBytes(header.Value)
	}
}

func (d *digest) writeNumber(n int64) { d.hash.Write(binary.AppendVarint(nil, n)) }

func (d *digest) writeBytes(b []byte) {
	if b == nil {
		d.writeNumber(-1)
		return
	}
	d.writeNumber(int64(len(b)))
	d.hash.Write(b)
}

// digestTarget consumes the target's partitions up to the given end offsets.
func (t *Target) digestTarget(ctx context.Context, ends map[int32]int64) (map[int32]*digest, error) {
	const fetchMaxBytes = 8 << 20 // For each broker.
	digests := newDigests(ends)
	unfinished := map[int32]kgo.Offset{}
	for id := range ends {
		unfinished[id] = kgo.NewOffset().At(0)
	}
	consumer, err := t.connect(
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{t.topic: maps.Clone(unfinished)}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.KeepControlRecords(),
		kgo.FetchMaxBytes(fetchMaxBytes),
	)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	for len(unfinished) > 0 {
		pollCtx, cancel := context.WithTimeout(ctx, progressTimeout)
		fetches := consumer.PollFetches(pollCtx)
		cancel()
		for _, failure := range fetches.Errors() {
			if errors.Is(failure.Err, kerr.OffsetOutOfRange) {
				return nil, t.otherRecords(failure.Partition)
			}
		}
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("read the records that topic %s already has: %w", t.topic, err)
		}
		for r := range fetches.RecordsAll() {
			if r.Offset < ends[r.Partition] {
				digests[r.Partition].add(r)
			}
			if r.Offset >= ends[r.Partition]-1 {
				delete(unfinished, r.Partition)
			}
		}
	}
	return digests, nil
}

// errComplete stops a read once all digests are complete.
var errComplete = errors.New("complete")

// digestSource reads the given number of records of each partition. The source must have that many.
func digestSource(ctx context.Context, source *Source, counts map[int32]int64) (map[int32]*digest, error) {
	digests := newDigests(counts)
	firstOffsets := map[int32]int64{}
	var remaining int64
	for id, count := range counts {
		firstOffsets[id] = 0
		remaining += count
	}
	err := source.read(ctx, firstOffsets, func(r *kgo.Record) error {
		d := digests[r.Partition]
		if d.Records < counts[r.Partition] {
			d.add(r)
			remaining--
		}
		if remaining == 0 {
			return errComplete
		}
		return nil
	})
	if errors.Is(err, errComplete) {
		return digests, nil
	}
	return digests, err
}
