package gcs

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"strings"

	"cloud.google.com/go/storage"
	"golang.org/x/sync/errgroup"
	"google.golang.org/api/iterator"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// maxMeasured limits the bytes that a listing reads to find the size of one object. It exceeds the usual size of the objects
// that are read by their size, such as retention pins.
const maxMeasured = 4 << 20

// parallelMeasurements is how many such objects a listing reads at once. Each broker has about 25 pins in one directory.
const parallelMeasurements = 32

// List implements backends.Bucket. It skips names that backends.CheckName rejects, such as folder markers.
//
// A zonal bucket updates a size late, also after the writer has closed the object, and documents no bound for that delay
// (https://cloud.google.com/storage/docs/rapid/rapid-bucket). List therefore reads each object that is listed as empty.
func (b *Bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		query := new(storage.Query)
		_ = query.SetAttrSelection([]string{"Name", "Size"}) // It fails only for unknown attributes.
		var unmeasured []backends.Object
		var measureErr error
		wantsMore := true
		yieldMeasured := func() {
			measureErr = b.measureAll(ctx, unmeasured)
			wantsMore = measureErr == nil
			for i := 0; wantsMore && i < len(unmeasured); i++ {
				wantsMore = yield(unmeasured[i], nil)
			}
			unmeasured = nil
		}
		listErr := b.list(ctx, dir, query, func(o *storage.ObjectAttrs) bool {
			name, isValid := objstore.Name(b.opts.Prefix, o.Name)
			switch {
			case !isValid:
			case o.Size > 0 || !b.isZonal:
				wantsMore = yield(backends.Object{Name: name, Size: o.Size}, nil)
			default:
				unmeasured = append(unmeasured, backends.Object{Name: name})
				if len(unmeasured) == parallelMeasurements {
					yieldMeasured()
				}
			}
			return wantsMore
		})
		if listErr == nil && wantsMore {
			yieldMeasured()
		}
		if err := cmp.Or(listErr, measureErr); err != nil {
			yield(backends.Object{}, b.wrapError(ctx, "list", dir, err))
		}
	}
}

// measureAll sets the sizes of the objects, which it reads in parallel.
func (b *Bucket) measureAll(ctx context.Context, objects []backends.Object) error {
	group, ctx := errgroup.WithContext(ctx)
	for i, o := range objects {
		group.Go(func() (err error) {
			objects[i].Size, err = measure(ctx, b.reads.Object(b.fullName(o.Name)))
			return err
		})
	}
	return group.Wait()
}

// measure reads an object, and returns its size in bytes, but at most maxMeasured. An object that was deleted has the size 0.
func measure(ctx context.Context, object *storage.ObjectHandle) (int64, error) {
	var size int64
	for size < maxMeasured { // The end of a stream need not be the end of the object.
		n, err := discardRange(ctx, object, size, maxMeasured-size)
		size += n
		isEnd := status.Code(err) == codes.OutOfRange || isObjectMissing(err)
		if err != nil && !isEnd {
			return 0, err
		}
		if n == 0 {
			break
		}
	}
	return size, nil
}

// discardRange reads at most length bytes from off, and returns their number.
func discardRange(ctx context.Context, object *storage.ObjectHandle, off, length int64) (int64, error) {
	r, err := object.NewRangeReader(ctx, off, length)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	return io.Copy(io.Discard, io.LimitReader(r, length))
}

// Dirs implements backends.Bucket.
func (b *Bucket) Dirs(ctx context.Context, dir string) (dirs []string, err error) {
	err = b.list(ctx, dir, &storage.Query{Delimiter: "/"}, func(o *storage.ObjectAttrs) bool {
		// Only the results for directories have a prefix. For an object, the name is empty and therefore invalid.
		name, isValid := objstore.Name(b.opts.Prefix, strings.TrimSuffix(o.Prefix, "/"))
		if isValid {
			dirs = append(dirs, name)
		}
		return len(dirs) <= backends.MaxListed
	})
	if err == nil {
		err = backends.CheckListed(len(dirs))
	}
	if err != nil {
		return nil, b.wrapError(ctx, "list directories of", dir, err)
	}
	slices.Sort(dirs)
	return dirs, nil
}

// list calls visit with the results of query below dir, until visit returns false.
func (b *Bucket) list(
	ctx context.Context, dir string, query *storage.Query, visit func(*storage.ObjectAttrs) bool,
) error {
	if err := backends.CheckDir(dir); err != nil {
		return err
	}
	if err := b.callSlots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer b.callSlots.Release(1)
	query.Prefix = objstore.DirPrefix(b.opts.Prefix, dir)
	objects := b.reads.Objects(ctx, query)
	for {
		o, err := objects.Next()
		if errors.Is(err, iterator.Done) {
			return nil
		}
		if err != nil || !visit(o) {
			return err
		}
	}
}
