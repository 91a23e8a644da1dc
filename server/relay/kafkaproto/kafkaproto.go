// Package kafkaproto parses the parts of the Kafka protocol that the relay needs: the sender of a request, and the
// positions of the record batches in a Fetch response. It can raise the size limits of a request and trim a response.
package kafkaproto

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The APIs that a replica fetcher uses.
const (
	Fetch                = 1
	ListOffsets          = 2
	SaslHandshake        = 17
	ApiVersions          = 18
	OffsetForLeaderEpoch = 23
	SaslAuthenticate     = 36
)

// The supported Fetch versions. Version 15 (KIP-903) added the follower's broker epoch, which lets the leader detect
// requests from before a follower's restart. Brokers use it from metadata version 3.5.
const (
	MinFetchVersion = 15
	MaxFetchVersion = 18
)

// ErrVersion is returned for a Fetch request with an unsupported version.
var ErrVersion = errors.New("unsupported Fetch version")

// ErrUnauthorized is returned for a Fetch response with an authorization error.
var ErrUnauthorized = errors.New("not authorized: replica fetches require the ClusterAction permission")

// topicAuthorizationFailed is the error code that an unauthorized follower receives for every partition.
const topicAuthorizationFailed = 29

// Request holds the parsed fields of a request.
type Request struct {
	API, Version int16
	// Replica is the broker id in a follower's Fetch request, and -1 otherwise.
	Replica int32
	// limits holds the positions of max_bytes and of each partition_max_bytes.
	limits []int
}

// ParseRequest parses a request without its length prefix.
//
// Kafka ignores the declared length of a tagged field that it knows. ParseRequest therefore checks it: otherwise such a
// field could hide another replica id that only the broker sees.
func ParseRequest(b []byte) (Request, error) {
	c := cursor{b: b}
	r := Request{API: c.int16("api key"), Version: c.int16("api version"), Replica: -1}
	c.skip(4, "correlation id")
	if c.err != nil || r.API != Fetch {
		return r, c.err
	}
	if r.Version < MinFetchVersion || r.Version > MaxFetchVersion {
		return r, fmt.Errorf("%w: %d, want %d to %d", ErrVersion, r.Version, MinFetchVersion, MaxFetchVersion)
	}
	if n := c.int16("length of the client id"); n > 0 {
		c.skip(int(n), "client id")
	}
	c.tags(nil)
	r.limits = []int{c.pos + 4 + 4} // after max_wait_ms and min_bytes
	c.skip(4+4+4+1+4+4, "fetch settings")
	for range c.count(16+1+1, "topics") {
		c.skip(16, "topic id")
		for range c.count(4+4+8+4+8+4+1, "partitions") {
			c.skip(4+4+8+4+8, "partition")
			r.limits = append(r.limits, c.pos)
			c.skip(4, "partition max bytes")
			c.tags(func(tag int, value []byte) {
				if tag == 0 && len(value) != 16 || tag == 1 && len(value) != 8 { // directory id, high watermark
					c.fail("tagged field of a partition has the wrong length")
				}
			})
		}
		c.tags(nil)
	}
	for range c.count(16+1+1, "forgotten topics") {
		c.skip(16, "topic id")
		c.skip(4*c.count(4, "forgotten partitions"), "forgotten partitions")
		c.tags(nil)
	}
	c.skip(max(c.uvarint("length of the rack id")-1, 0), "rack id")
	c.tags(func(tag int, value []byte) {
		field := cursor{b: value}
		switch tag {
		case 0:
			field.skip(max(field.uvarint("length of the cluster id")-1, 0), "cluster id")
		case 1:
			r.Replica = field.int32("replica id")
			field.skip(8, "replica epoch")
			field.tags(nil)
		default:
			return
		}
		c.err = field.finish("tagged field")
	})
	return r, c.finish("request")
}

// RaiseLimits raises max_bytes and every partition_max_bytes in b, the bytes of r, to at least n.
func (r Request) RaiseLimits(b []byte, n int32) {
	for _, at := range r.limits {
		if int32(binary.BigEndian.Uint32(b[at:])) < n {
			binary.BigEndian.PutUint32(b[at:], uint32(n))
		}
	}
}

// PartitionID identifies a partition.
type PartitionID struct {
	TopicID   [16]byte
	Partition int32
}

// Partition is a partition with records in a response.
type Partition struct {
	PartitionID
	HighWatermark int64
	// The records are response[From:To]. The last batch may be partial.
	From, To int
	// lengthAt is the position of the records' length.
	lengthAt int
}

// ParseResponse returns the partitions with records in a Fetch response. b must be of a supported version and exclude
// the length prefix.
func ParseResponse(b []byte) ([]Partition, error) {
	var found []Partition
	unauthorized := false
	c := cursor{b: b}
	c.skip(4, "correlation id")
	c.tags(nil)
	c.skip(4+2+4, "throttle time, error and session")
	for range c.count(16+1+1, "topics") {
		var p Partition
		copy(p.TopicID[:], c.next(16, "topic id"))
		for range c.count(4+2+8+8+8+1+4+1+1, "partitions") {
			p.Partition = c.int32("partition")
			unauthorized = c.int16("error code") == topicAuthorizationFailed || unauthorized
			p.HighWatermark = c.int64("high watermark")
			c.skip(8+8, "last stable offset and log start offset")
			for range c.count(8+8+1, "aborted transactions") {
				c.skip(8+8, "aborted transaction")
				c.tags(nil)
			}
			c.skip(4, "preferred read replica")
			p.lengthAt = c.pos
			n := max(c.uvarint("length of the records")-1, 0)
			p.From, p.To = c.pos, c.pos+n
			c.skip(n, "records")
			if n > 0 && c.err == nil {
				found = append(found, p)
			}
			c.tags(nil)
		}
		c.tags(nil)
	}
	c.tags(nil)
	if err := c.finish("response"); err != nil || !unauthorized {
		return found, err
	}
	return nil, ErrUnauthorized
}

// Prefix selects the first Length bytes of a partition's records.
type Prefix struct {
	Partition
	Length int
}

// Trim shortens the partitions of a response in place, and returns the response. The prefixes must be in the order of
// ParseResponse. Trim updates their From and To.
func Trim(b []byte, prefixes []Prefix) []byte {
	// out never overtakes the input at b[done:], because a shorter length never has a longer encoding.
	out, done := b[:0], 0
	keep := func(to int) {
		if len(out) == done {
			out = b[:to]
		} else {
			out = append(out, b[done:to]...)
		}
		done = to
	}
	for i := range prefixes {
		p := &prefixes[i]
		if p.Length < p.To-p.From {
			keep(p.lengthAt)
			out, done = binary.AppendUvarint(out, uint64(p.Length+1)), p.From
		}
		keep(p.From + p.Length)
		done, p.From, p.To = p.To, len(out)-p.Length, len(out)
	}
	keep(len(b))
	return out
}

// finish returns the first decoding error. Trailing bytes are an error.
func (c *cursor) finish(message string) error {
	if c.err == nil && c.pos != len(c.b) {
		c.fail("trailing bytes")
	}
	if c.err != nil {
		return fmt.Errorf("fetch %s: %w", message, c.err)
	}
	return nil
}
