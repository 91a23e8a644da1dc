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
)

// List implements backends.Bucket. The size of an object that is being written may lag. It skips names that
// backends.CheckName rejects, such as folder markers.
func (b *Bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		if err := b.list(ctx, dir, yield); err != nil {
			yield(backends.Object{}, b.wrapError(ctx, "list", dir, err))
		}
	}
}

// Dirs implements backends.Bucket.
func (b *Bucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	dirs, err := b.dirs(ctx, dir)
	if err != nil {
		return nil, b.wrapError(ctx, "list directories of", dir, err)
	}
	slices.Sort(dirs)
	return dirs, nil
}

func (b *Bucket) dirs(ctx context.Context, dir string) (dirs []string, err error) {
	if err := backends.CheckDir(dir); err != nil {
		return nil, err
	}
	if err := b.calls.acquire(ctx); err != nil {
		return nil, err
	}
	defer b.calls.release()
	query := b.dirQuery(dir)
	query.Delimiter = "/"
	for objects := b.reads.Objects(ctx, query); ; {
		o, err := objects.Next()
		if errors.Is(err, iterator.Done) {
			return dirs, nil
		}
		if err != nil {
			return nil, err
		}
		// Objects have a name and directories a prefix.
		name := strings.TrimSuffix(strings.TrimPrefix(o.Prefix, b.object("")), "/")
		if o.Prefix != "" && backends.CheckName(name) == nil {
			dirs = append(dirs, name)
		}
	}
}

// dirQuery returns the query for the objects below dir.
func (b *Bucket) dirQuery(dir string) *storage.Query {
	query := &storage.Query{Prefix: b.object("")}
	if dir != "" {
		query.Prefix += dir + "/"
	}
	return query
}

// list returns nil if yield stops it.
func (b *Bucket) list(ctx context.Context, dir string, yield func(backends.Object, error) bool) error {
	if err := backends.CheckDir(dir); err != nil {
		return err
	}
	if err := b.calls.acquire(ctx); err != nil {
		return err
	}
	defer b.calls.release()
	root := b.object("")
	query := b.dirQuery(dir)
	if err := query.SetAttrSelection([]string{"Name", "Size"}); err != nil {
		return err
	}
	for objects := b.reads.Objects(ctx, query); ; {
		o, err := objects.Next()
		if errors.Is(err, iterator.Done) {
			return nil
		}
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(o.Name, root)
		if backends.CheckName(name) != nil {
			continue
		}
		if !yield(backends.Object{Name: name, Size: o.Size}, nil) {
			return nil
		}
	}
}
