package verify

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/frame"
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
	v.each(func(_ int, z *zone) {
		err := z.dirs(ctx, v.opts.Cluster, v.levels(), func(dir string) {
			mu.Lock()
			defer mu.Unlock()
			found[dir] = true
		})
		if err != nil {
			z.fail(ctx, err)
		}
	})
	return slices.SortedFunc(maps.Keys(found), func(a, b string) int {
		return cmp.Or(strings.Compare(path.Base(a), path.Base(b)), strings.Compare(a, b))
	})
}

// levels say which directories are looked into: a broker's, one of its incarnations', a minute's.
func (v *Verifier) levels() []func(name string) bool {
	from, to := "", "~"
	if !v.opts.From.IsZero() {
		from = path.Base(frame.WindowDir("", 0, 0, v.opts.From))
	}
	if !v.opts.To.IsZero() {
		to = path.Base(frame.WindowDir("", 0, 0, v.opts.To))
	}
	return []func(string) bool{
		func(name string) bool {
			id, err := strconv.ParseInt(name, 10, 32)
			return err == nil && (v.opts.Broker == nil || int32(id) == *v.opts.Broker)
		},
		func(name string) bool {
			_, err := strconv.ParseUint(name, 10, 32)
			return err == nil
		},
		func(name string) bool { return from <= name && name <= to },
	}
}

func (z *zone) dirs(ctx context.Context, dir string, levels []func(string) bool, found func(string)) error {
	if len(levels) == 0 {
		found(dir)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	dirs, err := z.Bucket.Dirs(ctx, dir)
	if err != nil {
		return err
	}
	for _, d := range dirs {
		if levels[0](path.Base(d)) {
			if err := z.dirs(ctx, d, levels[1:], found); err != nil {
				return err
			}
		}
	}
	return nil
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
		for o, err := range z.Bucket.List(listing, dir) {
			if err != nil {
				z.fail(ctx, err)
				return
			}
			if cluster, _, err := frame.ParseName(o.Name); err != nil || cluster != v.opts.Cluster {
				continue // Nothing of ours.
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
