package gc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/write/deleter"
)

// bucket is a zonal bucket or the archive.
type bucket struct {
	*deleter.Deleter
	isArchive bool
	// leftovers are the objects that a rewrite has failed to delete. Only rewrites use them, and those run one at a time.
	leftovers []string
	// lastDeletedHour is the hour up to which the snapshots of the groups are deleted. Only the loop uses it.
	lastDeletedHour time.Time
}

// deleteOrRemember is like Delete, but keeps the names as leftovers after an error. It remembers only the first failure. The
// objects of later failures stay in their windows, and the next rewrite of each window deletes them.
func (b *bucket) deleteOrRemember(ctx context.Context, names []string) error {
	err := b.Delete(ctx, names)
	if err != nil && b.leftovers == nil {
		b.leftovers = names
	}
	return err
}

// buckets has the zonal buckets, followed by the archive if there is one.
type buckets []*bucket

func newBuckets(opts Options) (all buckets) {
	add := func(z backends.Zone, isArchive bool) {
		all = append(all, &bucket{Deleter: deleter.New(z), isArchive: isArchive})
	}
	for _, z := range opts.Zones {
		add(z, false)
	}
	if opts.Archive != nil {
		add(*opts.Archive, true)
	}
	return all
}

// tier returns either the archive or the zonal buckets.
func (all buckets) tier(isArchive bool) buckets {
	return slices.DeleteFunc(slices.Clone(all), func(b *bucket) bool { return b.isArchive != isArchive })
}

// forEach calls f concurrently for every bucket, and returns the errors of those in which it has failed.
func (all buckets) forEach(f func(*bucket) error) map[*bucket]error {
	results := make([]error, len(all))
	var running sync.WaitGroup
	for i, b := range all {
		running.Go(func() { results[i] = f(b) })
	}
	running.Wait()
	errs := map[*bucket]error{}
	for i, b := range all {
		if results[i] != nil {
			errs[b] = results[i]
		}
	}
	return errs
}

// join combines the errors of the buckets, and names each bucket.
func (all buckets) join(errs map[*bucket]error) error {
	var named []error
	for _, b := range all {
		if errs[b] != nil {
			named = append(named, fmt.Errorf("zone %s: %w", b.Name, errs[b]))
		}
	}
	return errors.Join(named...)
}

// deleteLeftovers deletes the objects that an earlier rewrite has failed to delete.
func (all buckets) deleteLeftovers(ctx context.Context) error {
	return all.join(all.forEach(func(b *bucket) error {
		err := b.Delete(ctx, b.leftovers)
		if err == nil {
			b.leftovers = nil
		}
		return err
	}))
}
