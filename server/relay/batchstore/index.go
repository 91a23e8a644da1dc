package batchstore

import (
	"time"

	"github.com/walbridge/walbridge/server/recordbatch"
)

// key identifies a record batch across the responses of different followers.
type key struct {
	topic         [16]byte
	partition     int32
	epoch         int32
	base          int64
	crc           uint32
	size, present int // full and available length; a response's last batch may be partial
}

func keyOf(topic [16]byte, partition int32, h recordbatch.Header, present int) key {
	return key{
		topic: topic, partition: partition, epoch: h.LeaderEpoch, base: h.BaseOffset,
		crc: h.CRC, size: h.Size, present: present,
	}
}

// location is a batch's position in a write group. group is nil if the batch was sent inline.
type location struct {
	group   *writeGroup
	section int
	offset  int
}

// index holds recent batches in two generations; in-sync followers fetch a batch at almost the same time. Entries must
// expire within half of the minimum retention of one minute, or GC could delete a batch before it is read.
type index struct {
	recent, old map[key]location
	rotatedAt   time.Time
}

// indexTTL is the minimum lifetime of an index entry. The maximum is four times as long.
const indexTTL = 5 * time.Second

func (x *index) find(k key) (location, bool) {
	p, ok := x.recent[k]
	if !ok {
		p, ok = x.old[k]
	}
	return p, ok
}

func (x *index) put(k key, p location) { x.recent[k] = p }

func (x *index) rotate(now time.Time) {
	if now.Sub(x.rotatedAt) > 2*indexTTL {
		x.recent = nil
	}
	if x.recent == nil || now.Sub(x.rotatedAt) > indexTTL {
		x.recent, x.old, x.rotatedAt = make(map[key]location, len(x.recent)), x.recent, now
	}
}
