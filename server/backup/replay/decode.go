package replay

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A producer chooses how much memory its batch takes when it is decoded, so a replay has limits. They are far above the
// batches of known clients, and together allow about 350 MiB.
const (
	maxDecompressedBytes = 64 << 20
	// maxElements limits the sum of a batch's records and headers.
	maxElements = 1_000_000
)

var (
	errMalformed       = errors.New("its records contradict its header")
	errTooManyElements = fmt.Errorf("it has more than %d records and headers", maxElements)
)

// newDecompressor returns a decompressor with a limit. franz-go creates one only for a client, which connects on first use.
func newDecompressor() (kgo.Decompressor, error) {
	client, err := kgo.NewClient(kgo.MaxDecompressBatchBytes(maxDecompressedBytes))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return client.OptValue(kgo.WithDecompressor).(kgo.Decompressor), nil
}

// decode returns the records of a batch whose checksum is valid. They share no memory with the batch or with each other.
//
// franz-go's own parser does not limit its memory, and silently omits the records that it cannot parse.
func decode(encoded []byte, decompressor kgo.Decompressor) ([]*kgo.Record, error) {
	const codecBits, logAppendTimeBit = 0b111, 1 << 3
	var batch kmsg.RecordBatch
	if err := batch.ReadFrom(encoded); err != nil {
		return nil, err
	}
	if batch.NumRecords > maxElements {
		return nil, errTooManyElements
	}
	decompressed, err := decompressor.Decompress(batch.Records, kgo.CompressionCodecType(batch.Attributes&codecBits))
	if err != nil {
		return nil, fmt.Errorf("it is invalid, or has more than %d MiB when decompressed: %w", maxDecompressedBytes>>20, err)
	}

	var records []*kgo.Record
	reader := kbin.Reader{Src: decompressed}
	nextOffset := batch.FirstOffset
	lastOffset := batch.FirstOffset + int64(batch.LastOffsetDelta)
	remainingHeaders := maxElements - int(batch.NumRecords)
	for range batch.NumRecords {
		record, err := decodeRecord(bytes.Clone(reader.VarintBytes()), &batch, remainingHeaders)
		if err != nil {
			return nil, err
		}
		if record.Offset < nextOffset || record.Offset > lastOffset {
			return nil, errMalformed
		}
		if batch.Attributes&logAppendTimeBit != 0 {
			record.Timestamp = time.UnixMilli(batch.MaxTimestamp)
		}
		nextOffset = record.Offset + 1
		remainingHeaders -= len(record.Headers)
		records = append(records, record)
	}
	if len(reader.Src) > 0 {
		return nil, errMalformed
	}
	return records, nil
}

// decodeRecord decodes the fields that follow a record's length (https://kafka.apache.org/documentation/#record).
func decodeRecord(encoded []byte, batch *kmsg.RecordBatch, maxHeaders int) (*kgo.Record, error) {
	reader := kbin.Reader{Src: encoded}
	reader.Int8() // The attributes are unused.
	record := &kgo.Record{}
	record.Timestamp = time.UnixMilli(batch.FirstTimestamp + reader.Varlong())
	record.Offset = batch.FirstOffset + int64(reader.Varint())
	record.Key = reader.VarintBytes()
	record.Value = reader.VarintBytes()
	headers := reader.VarintArrayLen()
	if int(headers) > maxHeaders {
		return nil, errTooManyElements
	}
	record.Headers = slices.Grow(record.Headers, max(int(headers), 0))
	for range headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: reader.VarintString(), Value: reader.VarintBytes()})
	}
	if !reader.Ok() {
		return nil, errMalformed
	}
	return record, nil
}
