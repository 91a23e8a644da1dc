package replay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/walbridge/walbridge/server/format/recordbatch"
)

// A producer chooses how much memory its batch takes when it is decoded, so a replay has limits. They are far above the
// batches of known clients, and together allow about 350 MiB for each worker.
const (
	maxDecompressedBytes = 64 << 20
	// maxElements limits the sum of a batch's records and headers.
	maxElements = 1_000_000
)

var (
	errMalformed       = errors.New("its records contradict its header")
	errTooManyElements = fmt.Errorf("it has more than %d records and headers", maxElements)
)

// memoryUse states how long the records of a decoder stay valid.
type memoryUse bool

const (
	// reuseMemory keeps them valid until the next batch is decoded.
	reuseMemory memoryUse = true
	// keepRecords keeps them valid for as long as their batch.
	keepRecords memoryUse = false
)

// decoder decodes record batches. It is not safe for concurrent use.
type decoder struct {
	use          memoryUse
	decompressor kgo.Decompressor
	// buffer, records and headers are those of the last batch, if the decoder reuses its memory.
	buffer  []byte
	records []kgo.Record
	headers []kgo.RecordHeader
}

// newDecoder returns a decoder with the limits above. franz-go creates such a decompressor only for a client, which connects on first use.
func newDecoder(use memoryUse) (*decoder, error) {
	d := &decoder{use: use}
	client, err := kgo.NewClient(kgo.MaxDecompressBatchBytes(maxDecompressedBytes), kgo.WithPools(d))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	d.decompressor = client.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	return d, nil
}

// GetDecompressBytes implements [kgo.PoolDecompressBytes].
func (d *decoder) GetDecompressBytes([]byte, kgo.CompressionCodecType) []byte { return d.buffer }

// PutDecompressBytes implements [kgo.PoolDecompressBytes].
func (d *decoder) PutDecompressBytes([]byte) {}

// decodedBatch has the records of a batch.
type decodedBatch struct {
	records []kgo.Record
	// bytes is the memory that the records take in addition to the batch.
	bytes int
}

// codecOf returns the compression codec of a batch.
func codecOf(batch []byte) kgo.CompressionCodecType {
	const codecBits = 0b111
	return kgo.CompressionCodecType(binary.BigEndian.Uint16(batch[recordbatch.AttributesAt:]) & codecBits)
}

// decode returns the records of a batch whose checksum is valid.
//
// franz-go's own parser does not limit its memory, and silently omits the records that it cannot parse.
func (d *decoder) decode(encoded []byte) (decodedBatch, error) {
	const logAppendTimeBit, minRecordBytes = 1 << 3, 7
	var batch kmsg.RecordBatch
	if err := batch.ReadFrom(encoded); err != nil {
		return decodedBatch{}, err
	}
	if batch.NumRecords > maxElements {
		return decodedBatch{}, errTooManyElements
	}
	decompressed, err := d.decompressor.Decompress(batch.Records, codecOf(encoded))
	if err != nil {
		return decodedBatch{}, fmt.Errorf("it is invalid, or has more than %d MiB when decompressed: %w", maxDecompressedBytes>>20, err)
	}
	count := max(int(batch.NumRecords), 0)
	if count > len(decompressed)/minRecordBytes {
		return decodedBatch{}, errMalformed
	}
	var decoded decodedBatch
	if codecOf(encoded) != kgo.CodecNone {
		decoded.bytes = cap(decompressed)
		if d.use == reuseMemory {
			d.buffer = decompressed
		}
	}
	if d.use == keepRecords {
		d.records, d.headers = nil, nil
	}
	d.records, d.headers = slices.Grow(d.records[:0], count)[:count], d.headers[:0]

	reader := kbin.Reader{Src: decompressed}
	nextOffset := batch.FirstOffset
	lastOffset := batch.FirstOffset + int64(batch.LastOffsetDelta)
	for i := range d.records {
		record := &d.records[i]
		if err := d.decodeRecord(record, reader.VarintBytes(), &batch); err != nil {
			return decodedBatch{}, err
		}
		if record.Offset < nextOffset || record.Offset > lastOffset {
			return decodedBatch{}, errMalformed
		}
		if batch.Attributes&logAppendTimeBit != 0 {
			record.Timestamp = time.UnixMilli(batch.MaxTimestamp)
		}
		nextOffset = record.Offset + 1
	}
	if len(reader.Src) > 0 {
		return decodedBatch{}, errMalformed
	}
	decoded.records = d.records
	decoded.bytes += len(d.records)*int(unsafe.Sizeof(kgo.Record{})) + len(d.headers)*int(unsafe.Sizeof(kgo.RecordHeader{}))
	return decoded, nil
}

// decodeRecord decodes the fields that follow a record's length (https://kafka.apache.org/documentation/#record).
func (d *decoder) decodeRecord(record *kgo.Record, encoded []byte, batch *kmsg.RecordBatch) error {
	reader := kbin.Reader{Src: encoded}
	reader.Int8() // The attributes are unused.
	record.Timestamp = time.UnixMilli(batch.FirstTimestamp + reader.Varlong())
	record.Offset = batch.FirstOffset + int64(reader.Varint())
	record.Key = reader.VarintBytes()
	record.Value = reader.VarintBytes()
	headers := reader.VarintArrayLen()
	if int(headers) > maxElements-len(d.records)-len(d.headers) {
		return errTooManyElements
	}
	first := len(d.headers)
	for range headers {
		d.headers = append(d.headers, kgo.RecordHeader{Key: reader.UnsafeVarintString(), Value: reader.VarintBytes()})
	}
	record.Headers = slices.Clip(d.headers[first:])
	if !reader.Ok() {
		return errMalformed
	}
	return nil
}
