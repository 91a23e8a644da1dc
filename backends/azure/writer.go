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
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// crcTable is for CRC-64/NVME. Azure does not support CRC-32C, and MD5 is three times slower.
var crcTable = crc64.MakeTable(0x9a6c9329ac4bc9b5)

// Create implements backends.Bucket. It is not retried, because a retry could mistake the first attempt's blob for
// another writer's. If the response is lost, an empty blob remains.
func (b *Bucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	if err := backends.CheckName(name); err != nil {
		return nil, b.wrapError("create", name, err)
	}
	object := b.client.NewAppendBlobClient(b.blob(name))
	_, err := object.Create(ctx, &appendblob.CreateOptions{AccessConditions: &blob.AccessConditions{
		ModifiedAccessConditions: &blob.ModifiedAccessConditions{IfNoneMatch: new(azcore.ETagAny)},
	}})
	if err != nil {
		return nil, b.wrapError("create", name, classify(err))
	}
	return b.newWriter(name, object), nil
}

// newWriter returns a Writer that appends to one blob. It holds nothing open.
func (b *Bucket) newWriter(name string, object *appendblob.Client) *objstore.Writer {
	store := func(ctx context.Context, p []byte, _ uint32, off int64) error {
		options := &appendblob.AppendBlockOptions{
			TransactionalValidation:        blob.TransferValidationTypeCRC64(crc64.Checksum(p, crcTable)),
			AppendPositionAccessConditions: &appendblob.AppendPositionAccessConditions{AppendPosition: &off},
		}
		// After a lost response, the retry fails the append-position precondition. The existing bytes could be another
		// writer's, so the Append fails.
		return do(ctx, func(ctx context.Context) error {
			_, err := object.AppendBlock(ctx, streaming.NopCloser(bytes.NewReader(p)), options)
			return err
		})
	}
	wrap := func(_ context.Context, err error) error { return b.wrapError("append", name, err) }
	return &objstore.Writer{Caps: Caps, Store: store, WrapError: wrap}
}
