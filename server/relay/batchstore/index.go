package batchstore

import (
	"time"

	"github.com/walbridge/walbridge/server/recordbatch"
)

// key identifies a record batch across the responses of different followers.
type key struct {
	topic      [16]byte
	partition  int32
	epoch      int32
	base       int64
	crc        uint32
	size, part int // the batch's length, and how much of it is there: the last one of a response may be cut off
}

func keyOf(topic [16]byte, partition int32, h recordbatch.Header, part int) key {
	return key{topic: topic, partition: partition, epoch: h.LeaderEpoch, base: h.BaseOffset, crc: h.CRC, size: h.Size, part: part}
}

// location is a batch's position in a write group. group is nil if the batch was sent inline.
type place struct {
	upload  *upload
	section int
	offset  int
}

// index holds recent batches in two generations; in-sync followers fetch a batch at almost the same time. Entries must
// expire within half of the minimum retention of one minute, or GC could delete a batch before it is read.
type index struct {
	recent, old map[key]place
	turned      time.Time
}

// indexTTL is the minimum lifetime of an index entry. The maximum is four times as long.
const remember = 5 * time.Second

func (x *index) find(k key) (place, bool) {
	p, ok := x.recent[k]
	if !ok {
		p, ok = x.old[k]
	}
	return p, ok
}

func (x *index) put(k key, p place) { x.recent[k] = p }

func (x *index) turn(now time.Time) {
	if now.Sub(x.turned) > 2*remember {
		x.recent = nil
	}
	if x.recent == nil || now.Sub(x.turned) > remember {
		x.recent, x.old, x.turned = make(map[key]place, len(x.recent)), x.recent, now
	}
}
