// Package mem is an in-memory backend, for tests. It can behave like a store with appends (GCS Rapid, a file system) or
// like one that does not support appends (S3).
//
// It starts no goroutine, does no I/O and never blocks except on a short mutex, so it works in a testing/synctest
// bubble.
package mem

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// Options configure a Bucket. The zero value is a store with appends.
type Options struct {
	// Appends is the number of Appends per object; 0 means unlimited.
	Appends int
	// MaxAppend is the maximum length of an Append in bytes; 0 means unlimited.
	MaxAppend int64
	// CreateOnAppend creates an object with its first Append, as on S3: Create is a no-op, there are no empty
	// objects, and Append returns ErrExists.
	CreateOnAppend bool
	// Seals makes Seal take effect, as on GCS Rapid. It excludes CreateOnAppend.
	Seals bool
}

// Bucket is an in-memory backend. Close keeps the objects, so a test can simulate a restart on the same Bucket.
type Bucket struct {
	caps           backends.Caps
	createOnAppend bool

	mu      sync.RWMutex
	objects map[string]*object
}

// object is guarded by Bucket.mu. A Writer compares pointers to detect that its object was replaced.
type object struct {
	data     []byte
	isSealed bool
}

// New returns an empty Bucket.
func New(o Options) *Bucket {
	return &Bucket{
		caps: backends.Caps{
			Appends:   cmp.Or(o.Appends, math.MaxInt),
			MaxAppend: cmp.Or(o.MaxAppend, math.MaxInt64),
			Seals:     o.Seals,
		},
		createOnAppend: o.CreateOnAppend,
		objects:        make(map[string]*object),
	}
}

// Create implements backends.Bucket.
func (b *Bucket) Create(ctx context.Context, name string) (backends.Writer, error) {
	w := &writer{bucket: b, name: name}
	err := cmp.Or(backends.CheckName(name), ctx.Err())
	if err == nil && !b.createOnAppend {
		b.mu.Lock()
		defer b.mu.Unlock()
		w.object, err = b.add(name)
	}
	if err != nil {
		return nil, fmt.Errorf("mem: create %s: %w", name, err)
	}
	wrap := func(_ context.Context, err error) error { return fmt.Errorf("mem: append %s: %w", name, err) }
	return &objstore.Writer{Caps: b.caps, Store: w.store, WrapError: wrap}, nil
}

// writer appends to one object.
type writer struct {
	bucket *Bucket
	name   string
	object *object // nil until the object exists
}

func (w *writer) store(_ context.Context, p []byte, _ uint32, _ int64) (err error) {
	w.bucket.mu.Lock()
	defer w.bucket.mu.Unlock()
	if w.object == nil {
		w.object, err = w.bucket.add(w.name)
		if err != nil {
			return err
		}
	}
	// If the object was deleted or replaced, do not acknowledge unreadable data.
	if w.bucket.objects[w.name] != w.object {
		return backends.ErrNotFound
	}
	if w.object.isSealed {
		return backends.ErrClosed
	}
	w.object.data = append(w.object.data, p...)
	return nil
}

// add creates the object name. The caller holds mu.
func (b *Bucket) add(name string) (*object, error) {
	if b.objects[name] != nil {
		return nil, backends.ErrExists
	}
	o := new(object)
	b.objects[name] = o
	return o, nil
}

// ReadAt implements backends.Bucket.
func (b *Bucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if err := b.copyAt(ctx, name, p, off); err != nil {
		return fmt.Errorf("mem: read %s at %d+%d: %w", name, off, len(p), err)
	}
	return nil
}

func (b *Bucket) copyAt(ctx context.Context, name string, p []byte, off int64) error {
	if err := cmp.Or(backends.CheckName(name), ctx.Err()); err != nil {
		return err
	}
	b.mu.RLock()
	defer b.mu.RUnlock()
	o := b.objects[name]
	if o == nil {
		return backends.ErrNotFound
	}
	size := int64(len(o.data))
	if off < 0 || off > size || int64(len(p)) > size-off {
		return backends.ErrRange
	}
	copy(p, o.data[off:])
	return nil
}

// List implements backends.Bucket. It lists the objects that exist when it starts, with exact sizes.
func (b *Bucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		objects, err := b.snapshot(ctx, dir)
		for _, o := range objects {
			err = ctx.Err()
			if err != nil {
				break
			}
			if !yield(o, nil) {
				return
			}
		}
		if err != nil {
			yield(backends.Object{}, fmt.Errorf("mem: list %q: %w", dir, err))
		}
	}
}

// snapshot returns the objects below dir. It returns a copy, so that mu is not held while the caller iterates.
func (b *Bucket) snapshot(ctx context.Context, dir string) ([]backends.Object, error) {
	if err := cmp.Or(backends.CheckDir(dir), ctx.Err()); err != nil {
		return nil, err
	}
	prefix := objstore.DirPrefix("", dir)
	b.mu.RLock()
	defer b.mu.RUnlock()
	var list []backends.Object
	for name, o := range b.objects {
		if strings.HasPrefix(name, prefix) {
			list = append(list, backends.Object{Name: name, Size: int64(len(o.data))})
		}
	}
	return list, nil
}

// Dirs implements backends.Bucket.
func (b *Bucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	objects, err := b.snapshot(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("mem: list directories of %q: %w", dir, err)
	}
	prefix := objstore.DirPrefix("", dir)
	dirs := map[string]bool{}
	for _, o := range objects {
		relative := strings.TrimPrefix(o.Name, prefix)
		if child, _, isDir := strings.Cut(relative, "/"); isDir {
			dirs[prefix+child] = true
		}
	}
	return slices.Sorted(maps.Keys(dirs)), nil
}

// Delete implements backends.Bucket. It deletes all names or, if one is invalid or ctx is done, none.
func (b *Bucket) Delete(ctx context.Context, names []string) ([]string, error) {
	for _, name := range names {
		if err := backends.CheckName(name); err != nil {
			return nil, fmt.Errorf("mem: delete %s: %w", name, err)
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("mem: delete %d objects: %w", len(names), err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range names {
		delete(b.objects, name)
	}
	return names, nil
}

// Seal implements backends.Bucket.
func (b *Bucket) Seal(ctx context.Context, dir string) error {
	if err := cmp.Or(backends.CheckDir(dir), ctx.Err()); err != nil {
		return fmt.Errorf("mem: seal %q: %w", dir, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, o := range b.objects {
		if b.caps.Seals && strings.HasPrefix(name, objstore.DirPrefix("", dir)) {
			o.isSealed = true
		}
	}
	return nil
}

// Caps implements backends.Bucket.
func (b *Bucket) Caps() backends.Caps { return b.caps }

// Close implements backends.Bucket; there is nothing to release.
func (b *Bucket) Close() error { return nil }
