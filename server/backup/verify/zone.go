package verify

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// zone is the verification state of one bucket.
type zone struct {
	backends.Zone
	verifier *Verifier
	// objects counts the objects that were listed in the bucket.
	objects atomic.Int64
	// backupFrames counts the intact frames that were read from the bucket, except for the relay's.
	backupFrames atomic.Int64
	// failed holds the error that has excluded the bucket from the run, or nil.
	failed atomic.Pointer[error]
}

// fail excludes the bucket from the rest of the run, unless the run itself was canceled.
func (z *zone) fail(ctx context.Context, err error) {
	if ctx.Err() == nil {
		z.failed.CompareAndSwap(nil, &err)
	}
}

// forEachZone calls f concurrently for every bucket that has not failed.
func (v *Verifier) forEachZone(f func(i int, z *zone)) {
	var all sync.WaitGroup
	for i, z := range v.zones {
		if z.failed.Load() == nil {
			all.Go(func() { f(i, z) })
		}
	}
	all.Wait()
}

// listWindows returns the directories of the selected windows in any bucket, oldest first.
func (v *Verifier) listWindows(ctx context.Context) []string {
	var mu sync.Mutex
	found := map[string]bool{}

	listCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	v.forEachZone(func(_ int, z *zone) {
		err := catalog.Walk(listCtx, z.Bucket, catalog.Root(v.opts.Cluster, v.opts.Broker), func(dir catalog.Dir) error {
			if dir.Level == catalog.WindowLevel && v.isSelected(dir.Window) {
				mu.Lock()
				defer mu.Unlock()
				found[dir.Path] = true
			}
			return nil
		})
		if err != nil {
			z.fail(ctx, err)
		}
	})
	// The last element of a window's path is its time, in a format that sorts chronologically.
	return slices.SortedFunc(maps.Keys(found), func(a, b string) int {
		return cmp.Or(strings.Compare(path.Base(a), path.Base(b)), strings.Compare(a, b))
	})
}

// isSelected reports whether the window that starts at the given time ends after Options.From.
func (v *Verifier) isSelected(windowStart time.Time) bool {
	return !windowStart.Before(v.opts.From.Truncate(time.Minute))
}

// absent is the size of a replica that does not exist.
const absent = -1

// listObjects maps each object in a window to its size in each bucket.
func (v *Verifier) listObjects(ctx context.Context, dir string) map[string][]int64 {
	var mu sync.Mutex
	objects := map[string][]int64{}
	listCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	v.forEachZone(func(i int, z *zone) {
		w, err := catalog.ListWindow(listCtx, z.Bucket, dir)
		if err != nil {
			z.fail(ctx, err)
			return
		}
		for _, o := range w.Objects {
			z.objects.Add(1)
			mu.Lock()
			sizes := objects[o.Name]
			if sizes == nil {
				sizes = slices.Repeat([]int64{absent}, len(v.zones))
				objects[o.Name] = sizes
			}
			sizes[i] = o.Size
			mu.Unlock()
		}
	})
	return objects
}
