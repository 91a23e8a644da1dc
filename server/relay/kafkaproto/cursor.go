package kafkaproto

import (
	"encoding/binary"
	"fmt"
)

// cursor decodes fields sequentially. After the first error, which records the field and position, all reads return
// zero.
type cursor struct {
	b   []byte
	pos int
	err error
}

func (c *cursor) fail(reason string) {
	if c.err == nil {
		c.err = fmt.Errorf("%s at byte %d of %d", reason, c.pos, len(c.b))
	}
	c.pos = len(c.b)
}

// next returns the next n bytes, or nil.
func (c *cursor) next(n int, field string) []byte {
	if c.err != nil || n < 0 || n > len(c.b)-c.pos {
		c.fail(field + " is truncated")
		return nil
	}
	b := c.b[c.pos : c.pos+n]
	c.pos += n
	return b
}

func (c *cursor) skip(n int, field string) { c.next(n, field) }

func (c *cursor) int16(field string) int16 {
	if b := c.next(2, field); b != nil {
		return int16(binary.BigEndian.Uint16(b))
	}
	return 0
}

func (c *cursor) int32(field string) int32 {
	if b := c.next(4, field); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

func (c *cursor) int64(field string) int64 {
	if b := c.next(8, field); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

// uvarint reads an unsigned varint of at most 32 bits, the longest that Kafka writes.
func (c *cursor) uvarint(field string) int {
	if c.err != nil {
		return 0
	}
	v, n := binary.Uvarint(c.b[c.pos:])
	if n <= 0 || n > 5 || v > 1<<32-1 {
		c.fail(field + " is not a valid varint")
		return 0
	}
	c.pos += n
	return int(v)
}

// count reads a compact array's length; null counts as empty. It rejects a length that cannot fit in the remaining
// bytes, given that each element takes at least minSize.
func (c *cursor) count(minSize int, field string) int {
	n := max(c.uvarint(field)-1, 0)
	if c.err == nil && n > (len(c.b)-c.pos)/minSize {
		c.fail(fmt.Sprintf("%s claims %d elements", field, n))
		return 0
	}
	return n
}

// tags reads tagged fields and calls visit, if not nil, for each.
func (c *cursor) tags(visit func(tag int, value []byte)) {
	for n := c.uvarint("tagged fields"); n > 0 && c.err == nil; n-- {
		tag := c.uvarint("tag")
		value := c.next(c.uvarint("length of a tagged field"), "tagged field")
		if visit != nil && c.err == nil {
			visit(tag, value)
		}
	}
}
