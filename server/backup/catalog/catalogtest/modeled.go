package catalogtest

import (
	"context"
	"errors"
	"iter"
	"maps"
	"math"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/mem"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/internal/sleep"
)

// pageSize is the number of names in a response to S3's ListObjectsV2.
const pageSize = 1000

// ModeledBucket is an in-memory bucket like S3, for weeks of backup in virtual time. It counts every request, and delays it by a
// latency model. A page of a listing takes as long as an empty read. Unlike a mem.Bucket, it lists a directory without visiting
// the others.
type ModeledBucket struct {
	// Profile must not change during a request. With the zero value, requests take no time.
	Profile latency.Profile
	// Lists, Gets and Puts count the requests. Deletes are free.
	Lists, Gets, Puts atomic.Int64
	// BytesRead counts the bytes that the reads have requested.
	BytesRead atomic.Int64

	mu sync.Mutex
	// objects has the objects of each directory, without those of its subdirectories.
	objects map[string]*mem.Bucket
	// subdirs has the subdirectories of each directory. The root is ".".
	subdirs map[string]map[string]bool
}

// NewModeledBucket returns an empty bucket.
func NewModeledBucket(profile latency.Profile) *ModeledBucket {
	return &ModeledBucket{Profile: profile, objects: map[string]*mem.Bucket{}, subdirs: map[string]map[string]bool{}}
}

// Store adds an object without a request.
func (b *ModeledBucket) Store(name string, content []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	dir := path.Dir(name)
	if b.objects[dir] == nil {
		b.objects[dir] = mem.New(mem.Options{Appends: 1, CreateOnAppend: true})
	}
	for d := dir; d != "."; d = path.Dir(d) {
		if b.subdirs[path.Dir(d)] == nil {
			b.subdirs[path.Dir(d)] = map[string]bool{}
		}
		b.subdirs[path.Dir(d)][d] = true
	}
	return backends.Write(context.Background(), b.objects[dir], name, content)
}

// MarkComplete stores the markers of a zonal bucket that needs no rebuild.
func (b *ModeledBucket) MarkComplete() error {
	id := ulid.Make().String()
	return errors.Join(b.Store(quorum.IDName(Cluster), []byte(id)), b.Store(quorum.CompleteMarker(Cluster, id), []byte("complete")))
}

// Has reports without a request whether a directory has objects of its own.
func (b *ModeledBucket) Has(dir string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.objects[dir] != nil
}

// Create implements backends.Bucket.
func (b *ModeledBucket) Create(_ context.Context, name string) (backends.Writer, error) {
	return modeledWriter{b, name}, nil
}

type modeledWriter struct {
	bucket *ModeledBucket
	name   string
}

func (w modeledWriter) Append(ctx context.Context, p []byte, _ uint32) error {
	w.bucket.Puts.Add(1)
	if err := sleep.For(ctx, w.bucket.Profile.Put.Sample(nil, len(p))); err != nil {
		return err
	}
	return w.bucket.Store(w.name, p)
}

func (modeledWriter) Close(context.Context) error { return nil }

// ReadAt implements backends.Bucket.
func (b *ModeledBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	b.Gets.Add(1)
	b.BytesRead.Add(int64(len(p)))
	if err := sleep.For(ctx, b.Profile.Get.Sample(nil, len(p))); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	objects := b.objects[path.Dir(name)]
	if objects == nil {
		return backends.ErrNotFound
	}
	return objects.ReadAt(ctx, name, p, off)
}

// List implements backends.Bucket.
func (b *ModeledBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		b.mu.Lock()
		all := b.objectsBelow(path.Clean(dir))
		b.mu.Unlock()
		if err := b.waitForPages(ctx, len(all)); err != nil {
			yield(backends.Object{}, err)
			return
		}
		for _, o := range all {
			if !yield(o, nil) {
				return
			}
		}
	}
}

// objectsIn returns a directory's own objects. It requires b.mu.
func (b *ModeledBucket) objectsIn(dir string) (all []backends.Object) {
	if b.objects[dir] == nil {
		return nil
	}
	for o, err := range b.objects[dir].List(context.Background(), "") {
		if err != nil {
			panic(err) // The directory is valid, and the context is never done.
		}
		all = append(all, o)
	}
	return all
}

// objectsBelow requires b.mu.
func (b *ModeledBucket) objectsBelow(dir string) []backends.Object {
	all := b.objectsIn(dir)
	for subdir := range b.subdirs[dir] {
		all = append(all, b.objectsBelow(subdir)...)
	}
	return all
}

// Dirs implements backends.Bucket.
func (b *ModeledBucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	b.mu.Lock()
	dirs := slices.Sorted(maps.Keys(b.subdirs[path.Clean(dir)]))
	b.mu.Unlock()
	if err := b.waitForPages(ctx, len(dirs)); err != nil {
		return nil, err
	}
	return dirs, nil
}

func (b *ModeledBucket) waitForPages(ctx context.Context, names int) error {
	for range 1 + names/pageSize {
		b.Lists.Add(1)
		if err := sleep.For(ctx, b.Profile.Get.Sample(nil, 0)); err != nil {
			return err
		}
	}
	return nil
}

// Delete implements backends.Bucket.
func (b *ModeledBucket) Delete(ctx context.Context, names []string) ([]string, error) {
	if err := sleep.For(ctx, b.Profile.Put.Sample(nil, 0)); err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range names {
		dir := path.Dir(name)
		if b.objects[dir] == nil {
			continue
		}
		if _, err := b.objects[dir].Delete(context.Background(), []string{name}); err != nil {
			return nil, err
		}
		b.removeIfEmpty(dir)
	}
	return names, nil
}

// removeIfEmpty removes a directory without objects, and then its empty parents. It requires b.mu.
func (b *ModeledBucket) removeIfEmpty(dir string) {
	if len(b.objectsIn(dir)) > 0 {
		return
	}
	delete(b.objects, dir)
	for d := dir; d != "." && b.objects[d] == nil && len(b.subdirs[d]) == 0; d = path.Dir(d) {
		delete(b.subdirs[path.Dir(d)], d)
	}
}

// Seal implements backends.Bucket.
func (b *ModeledBucket) Seal(context.Context, string) error { return nil }

// Caps implements backends.Bucket.
func (b *ModeledBucket) Caps() backends.Caps {
	return backends.Caps{Appends: 1, MaxAppend: math.MaxInt32, Zonal: b.Profile == latency.Express}
}

// Close implements backends.Bucket.
func (b *ModeledBucket) Close() error { return nil }
