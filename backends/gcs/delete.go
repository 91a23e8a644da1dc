package gcs

import (
	"context"
	"errors"
	"slices"

	"cloud.google.com/go/storage"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// Delete implements backends.Bucket. After the first failure it starts no more deletes.
func (b *Bucket) Delete(ctx context.Context, names []string) ([]string, error) {
	// Deduplicate the names: concurrent finalizations of one object fence each other.
	names = slices.Sorted(slices.Values(names))
	names = slices.Compact(names)
	wrap := func(name string, err error) error { return b.wrapError(ctx, "delete", name, err) }
	return objstore.DeleteEach(ctx, names, b.deleteOne, wrap)
}

// deleteOne deletes an object. It succeeds if the object does not exist.
func (b *Bucket) deleteOne(ctx context.Context, name string) error {
	if err := b.callSlots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer b.callSlots.Release(1)
	defer b.handles.remove(name)
	object := b.reads.Object(b.fullName(name))
	err := object.Delete(ctx)
	if status.Code(err) == codes.FailedPrecondition && b.isZonal {
		// The service may refuse to delete an object that is not finalized. Delete again even if finalizing fails, because
		// another client may have finalized or deleted the object.
		finalizeErr := finalizeLatest(ctx, object)
		err = object.Delete(ctx)
		if status.Code(err) == codes.FailedPrecondition {
			err = errors.Join(err, finalizeErr)
		}
	}
	if isObjectMissing(err) {
		return nil
	}
	return err
}

// finalizeLatest finalizes an object whose generation is not known yet.
func finalizeLatest(ctx context.Context, object *storage.ObjectHandle) error {
	attrs, err := object.Attrs(ctx)
	if err != nil {
		return err
	}
	return finalize(ctx, object.Generation(attrs.Generation))
}
