package batchstore

import (
	"cmp"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/recordbatch"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
)

// key identifies a record batch by topic id, partition, leader epoch and offsets. Brokers assign these, and write an
// offset only once per leader epoch. Size and CRC, which a producer can choose, only detect a compacted batch.
type key struct {
	kafkaproto.PartitionID
	recordbatch.Header
}

// location is a batch's stored position in a write or, if write is nil, the reason for sending it inline.
type location struct {
	write           *write
	section, offset int
	reason          Reason
}

const (
	// indexTTL is the usual minimum lifetime of an index entry. The maximum is four times as long, and must be less than half
	// of gc.RelayedRetention, or GC could delete a batch before it is read.
	indexTTL = 5 * time.Second
	// maxGeneration bounds the index to about 64 MB. Above 50,000 batches per second, entries expire sooner.
	maxGeneration = 250_000
	// maxPartitions caps the tracked partitions. It is far more than a broker leads, so reaching it means that most
	// entries are stale, and all are dropped.
	maxPartitions = 200_000
	// followerTTL is how long uploads are stored for a follower that does not fetch them.
	followerTTL = 2 * time.Second
)

// index holds recent batches in two generations, because in-sync followers fetch a batch soon after its upload.
type index struct {
	recent, old map[key]location
	rotatedAt   time.Time
	partitions  map[kafkaproto.PartitionID]*partition
}

func (x *index) find(k key) (location, bool) {
	l, ok := x.recent[k]
	if !ok {
		l, ok = x.old[k]
	}
	return l, ok
}

func (x *index) put(k key, l location) { x.recent[k] = l }

func (x *index) rotate(now time.Time) {
	if now.Sub(x.rotatedAt) > 2*indexTTL {
		x.recent = nil
	}
	if x.recent == nil || now.Sub(x.rotatedAt) > indexTTL || len(x.recent) >= maxGeneration {
		x.recent, x.old, x.rotatedAt = map[key]location{}, x.recent, now
	}
}

func (x *index) partition(id kafkaproto.PartitionID) *partition {
	p := x.partitions[id]
	if p == nil {
		if x.partitions == nil || len(x.partitions) >= maxPartitions {
			x.partitions = map[kafkaproto.PartitionID]*partition{}
		}
		p = &partition{}
		x.partitions[id] = p
	}
	return p
}

// partition tracks a partition's upload position and the followers that fetch it through the relay.
type partition struct {
	// epoch and end are the leader epoch of the last uploaded batch and the offset after it.
	epoch int32
	end   int64
	// stalled is set from an upload timeout until the next upload. Responses do not wait for the partition meanwhile.
	stalled bool

	firstUpload, lastUpload time.Time
	followers               []follower // ordered by id
}

type follower struct {
	id        int32
	fetchedAt time.Time
}

// expects reports whether the batch is beyond the upload position.
func (p *partition) expects(h recordbatch.Header) bool {
	return h.LeaderEpoch > p.epoch || h.LeaderEpoch == p.epoch && h.BaseOffset >= p.end
}

// advance moves the upload position past a batch, and reports false if it is there already.
func (p *partition) advance(h recordbatch.Header) bool {
	if !p.expects(h) {
		return false
	}
	p.epoch, p.end, p.stalled = h.LeaderEpoch, h.LastOffset+1, false
	return true
}

func (p *partition) observeFetch(now time.Time, id int32) {
	i, found := slices.BinarySearchFunc(p.followers, id, func(f follower, id int32) int {
		return cmp.Compare(f.id, id)
	})
	if !found {
		p.followers = slices.Insert(p.followers, i, follower{id: id})
	}
	p.followers[i].fetchedAt = now
}

// observeUpload returns the followers that are expected to fetch an upload. A new partition has at least one, because
// its followers may not have fetched yet.
func (p *partition) observeUpload(now time.Time) (ids []int32) {
	const unknownFollower = -1
	p.followers = slices.DeleteFunc(p.followers, func(f follower) bool {
		return p.lastUpload.Sub(f.fetchedAt) > followerTTL
	})
	if p.lastUpload = now; p.firstUpload.IsZero() {
		p.firstUpload = now
	}
	for _, f := range p.followers {
		ids = append(ids, f.id)
	}
	if len(ids) == 0 && now.Sub(p.firstUpload) < followerTTL {
		return []int32{unknownFollower}
	}
	return ids
}
