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
	"github.com/walbridge/walbridge/server/catalog"
)

// zone is a Zone that takes part until it fails.
type zone struct {
	backends.Zone
	verifier *Verifier
	objects  atomic.Int64
	failed   atomic.Pointer[error]
}

// fail leaves the zone out from now on. An end of the whole run is no failure of the zone.
func (z *zone) fail(ctx context.Context, err error) {
	if ctx.Err() == nil {
		z.failed.CompareAndSwap(nil, &err)
	}
}

// each calls f for every zone that works, for all at once.
func (v *Verifier) each(f func(i int, z *zone)) {
	var all sync.WaitGroup
	for i, z := range v.zones {
		if z.failed.Load() == nil {
			all.Go(func() { f(i, z) })
		}
	}
	all.Wait()
}

// list returns the directories of the minutes to be verified that any zone has, the oldest minute first.
func (v *Verifier) list(ctx context.Context) []string {
	var mu sync.Mutex
	found := map[string]bool{}
	from, to := v.opts.From.Truncate(time.Minute), v.opts.To
	listCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	v.each(func(_ int, z *zone) {
		err := catalog.Walk(listCtx, z.Bucket, catalog.Root(v.opts.Cluster, v.opts.Broker), func(dir catalog.Dir) error {
			if dir.Level == catalog.WindowLevel && !dir.Window.Before(from) && (to.IsZero() || !dir.Window.After(to)) {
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
	return slices.SortedFunc(maps.Keys(found), func(a, b string) int {
		return cmp.Or(strings.Compare(path.Base(a), path.Base(b)), strings.Compare(a, b))
	})
}

// absent is the size of an object in a zone that has not listed it.
const absent = -1

// objects lists a minute in every zone. It returns how long each object is in each zone.
func (v *Verifier) objects(ctx context.Context, dir string) map[string][]int64 {
	var mu sync.Mutex
	objects := map[string][]int64{}
	listing, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	v.each(func(i int, z *zone) {
		for o, err := range catalog.Objects(listing, z.Bucket, dir) {
			if err != nil {
				z.fail(ctx, err)
				return
			}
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
