package azure

import (
	"bytes"
	"context"
	"hash/crc64"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/appendblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"

	"github.com/walbridge/walbridge/backends"
)

// crcTable is for CRC-64/NVME. Azure does not support CRC-32C, and MD5 is three times slower.
var crcTable = crc64.MakeTable(0x9a6c9329ac4bc9b5)

// writer appends to one blob. It holds nothing open.
type writer struct {
	bucket *Bucket
	name   string
	blob   *appendblob.Client
	size   int64
	blocks int
	closed bool
}

// Create implements backends.Bucket. It is not retried, because a retry could mistake the first attempt's blob for
// another writer's. If the response is lost, an empty blob remains.
func (b *Bucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	w := &writer{bucket: b, name: name}
	err := backends.CheckName(name)
	if err == nil {
		w.blob = b.client.NewAppendBlobClient(b.blob(name))
		_, err = w.blob.Create(ctx, &appendblob.CreateOptions{AccessConditions: &blob.AccessConditions{
			ModifiedAccessConditions: &blob.ModifiedAccessConditions{IfNoneMatch: new(azcore.ETagAny)},
		}})
	}
	if err != nil {
		return nil, b.wrapError("create", name, classify(err))
	}
	return w, nil
}

func (w *writer) Append(ctx context.Context, p []byte, crc uint32) error {
	if err := w.append(ctx, p, crc); err != nil {
		w.closed = true
		return w.bucket.wrapError("append", w.name, err)
	}
	w.size += int64(len(p))
	w.blocks++
	return nil
}

func (w *writer) append(ctx context.Context, p []byte, crc uint32) error {
	switch {
	case w.closed:
		return backends.ErrClosed
	case w.blocks == Caps.Appends:
		return backends.ErrTooMany
	case int64(len(p)) > Caps.MaxAppend:
		return backends.ErrTooLarge
	case ctx.Err() != nil:
		return ctx.Err()
	case backends.Checksum(p) != crc:
		return backends.ErrChecksum
	}
	options := &appendblob.AppendBlockOptions{
		TransactionalValidation:        blob.TransferValidationTypeCRC64(crc64.Checksum(p, crcTable)),
		AppendPositionAccessConditions: &appendblob.AppendPositionAccessConditions{AppendPosition: &w.size},
	}
	// After a lost response, the retry fails the append-position precondition. The existing bytes could be another
	// writer's, so the Append fails.
	return do(ctx, func(ctx context.Context) error {
		_, err := w.blob.AppendBlock(ctx, streaming.NopCloser(bytes.NewReader(p)), options)
		return err
	})
}

func (w *writer) Close(context.Context) error {
	w.closed = true
	return nil
}
