package gcs

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"cloud.google.com/go/storage"
	"google.golang.org/api/iterator"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// List implements backends.Bucket. The size of an object that is being written may lag. It skips names that
// backends.CheckName rejects, such as folder markers.
func (b *Bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		query := new(storage.Query)
		_ = query.SetAttrSelection([]string{"Name", "Size"}) // It fails only for unknown attributes.
		err := b.list(ctx, dir, query, func(o *storage.ObjectAttrs) bool {
			name, isValid := objstore.Name(b.opts.Prefix, o.Name)
			if !isValid {
				return true
			}
			return yield(backends.Object{Name: name, Size: o.Size}, nil)
		})
		if err != nil {
			yield(backends.Object{}, b.wrapError(ctx, "list", dir, err))
		}
	}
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
