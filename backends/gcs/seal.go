package gcs

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"cloud.google.com/go/storage"
	"golang.org/x/sync/errgroup"
)

const (
	// sealConcurrency is the maximum number of objects that one Seal finalizes at once.
	sealConcurrency = 32
	// sealAttempts limits the attempts to finalize an object. An attempt fails if another client takes the object over.
	sealAttempts = 3
)

var errNotFinalized = errors.New("the service has accepted the request, but the object is not finalized")

// Seal implements backends.Bucket. In a zonal bucket, it finalizes the objects, and checks that the service reports each
// of them as finalized. A takeover would not suffice, because the SDK takes its object back if it reconnects without a
// write handle. The objects of a regional bucket cannot be sealed, because they exist only once they are complete.
func (b *Bucket) Seal(ctx context.Context, dir string) error {
	if !b.isZonal {
		return nil
	}
	var group errgroup.Group
	group.SetLimit(sealConcurrency)
	listErr := b.list(ctx, dir, new(storage.Query), func(o *storage.ObjectAttrs) bool {
		if o.Finalized.IsZero() {
			group.Go(func() error { return sealObject(ctx, b.writes.Object(o.Name).Generation(o.Generation)) })
		}
		return true
	})
	if err := cmp.Or(group.Wait(), listErr); err != nil {
		return b.wrapError(ctx, "seal", dir, err)
	}
	return nil
}

// sealObject returns nil once the object is finalized or deleted. Only the object's metadata decides that, because a
// request can fail although it, or the request of a concurrent Seal, has taken effect.
func sealObject(ctx context.Context, object *storage.ObjectHandle) error {
	var finalizeErr error
	for range sealAttempts {
		finalizeErr = finalize(ctx, object)
		attrs, err := object.Attrs(ctx)
		switch {
		case isObjectMissing(err):
			return nil
		case err != nil:
			return err
		case !attrs.Finalized.IsZero():
			return nil
		}
	}
	return fmt.Errorf("finalize %q: %w", object.ObjectName(), cmp.Or(finalizeErr, errNotFinalized))
}

// finalize takes a generation of an object from its writer, if it has one, and makes it immutable.
func finalize(ctx context.Context, object *storage.ObjectHandle) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w, _, err := object.NewWriterFromAppendableObject(ctx, &storage.AppendableWriterOpts{FinalizeOnClose: true})
	if err != nil {
		return err
	}
	return w.Close()
}
