package azure

import (
	"context"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"

	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// Delete implements backends.Bucket. After the first failure it starts no more deletes. A batch request would delete
// 256 blobs, but the service handles and bills each of them as a separate request.
func (b *Bucket) Delete(ctx context.Context, names []string) ([]string, error) {
	wrap := func(name string, err error) error { return b.wrapError("delete", name, err) }
	return objstore.DeleteEach(ctx, names, b.delete, wrap)
}

// delete deletes one blob. A missing blob counts as deleted, but a missing container is an error.
func (b *Bucket) delete(ctx context.Context, name string) error {
	return do(ctx, func(ctx context.Context) error {
		_, err := b.client.NewBlobClient(b.blob(name)).Delete(ctx, nil)
		if status(err) == http.StatusNotFound && !bloberror.HasCode(err, bloberror.ContainerNotFound) {
			return nil
		}
		return err
	})
}
