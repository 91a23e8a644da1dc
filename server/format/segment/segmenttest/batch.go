// Package segmenttest builds record batches and log directories for tests and benchmarks.
package segmenttest

import (
	"bytes"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// Overhead is the length of a record batch without its records.
const Overhead = 61

// Batch encodes a v2 record batch with the given base offset and record count.
func Batch(offset int64, records, leaderEpoch int32, maxTimestamp int64) []byte {
	return BatchOf(bytes.Repeat([]byte{byte(offset)}, 40), offset, records, leaderEpoch, maxTimestamp)
}

// BatchOf is like Batch with a given payload, which is opaque to the daemon.
func BatchOf(content []byte, offset int64, records, leaderEpoch int32, maxTimestamp int64) []byte {
	b := kmsg.RecordBatch{
		FirstOffset: offset, PartitionLeaderEpoch: leaderEpoch, Magic: 2, LastOffsetDelta: records - 1,
		FirstTimestamp: 1, MaxTimestamp: maxTimestamp, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: records, Records: content,
	}
	encoded := b.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[recordbatch.LengthAt:], uint32(len(encoded)-recordbatch.LogOverhead))
	binary.BigEndian.PutUint32(encoded[recordbatch.CRCAt:], backends.Checksum(encoded[recordbatch.AttributesAt:]))
	return encoded
}

// CorruptPreservingCRC changes the first five bytes of b, but not the CRC-32C of any range that contains them. It
// adds the CRC's generator polynomial.
func CorruptPreservingCRC(b []byte) {
	for i, x := range []byte{0xf1, 0x76, 0xec, 0x05, 0x01} {
		b[i] ^= x
	}
}
