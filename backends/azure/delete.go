package azure

import (
	"context"
	"net/http"
	"sync"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"golang.org/x/sync/errgroup"

	"github.com/walbridge/walbridge/backends"
)

// parallelDeletes is how many blobs one Delete deletes in parallel. A batch request would delete 256, but the service handles
// and bills each of them as a separate request.
const parallelDeletes = 16

// Delete implements backends.Bucket. After the first failure it starts no more deletes.
func (b *Bucket) Delete(ctx context.Context, names []string) (deleted []string, err error) {
	for _, name := range names {
		if err := backends.CheckName(name); err != nil {
			return nil, b.wrapError("delete", name, err)
		}
	}
	var mu sync.Mutex
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(parallelDeletes)
	for _, name := range names {
		group.Go(func() error {
			if err := running.Err(); err != nil {
				return b.wrapError("delete", name, err)
			}
			// Use the parent ctx, so that another delete's failure does not cancel this one.
			if err := do(ctx, func(ctx context.Context) error { return b.delete(ctx, name) }); err != nil {
				return b.wrapError("delete", name, err)
			}
			mu.Lock()
			defer mu.Unlock()
			deleted = append(deleted, name)
			return nil
		})
	}
	err = group.Wait()
	return deleted, err
}

func (b *Bucket) delete(ctx context.Context, name string) error {
	_, err := b.client.NewBlobClient(b.blob(name)).Delete(ctx, nil)
	if status(err) == http.StatusNotFound && !bloberror.HasCode(err, bloberror.ContainerNotFound) {
		return nil
	}
	return err
}
