// Package archive reads the zonal buckets together with the archive. The archive is a regional bucket for long-lived
// data, where storage costs about a tenth of that in a zonal bucket. Package compact writes to it.
package archive

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
)

// TieredBucket reads the zonal buckets and the archive as one bucket. Writes and deletes affect only the zonal buckets.
//
// Data is archived before it is deleted, so reading the zonal tier first cannot miss data that moves concurrently.
type TieredBucket struct {
	*quorum.Bucket
	Archive *quorum.Bucket
}

// Dirs implements backends.Bucket. It returns the directories of both tiers.
func (b *TieredBucket) Dirs(ctx context.Context, dir string) ([]string, error) {
	all, _, err := b.DirsByTier(ctx, dir)
	return all, err
}

// DirsByTier is like Dirs, and also returns those of the directories that the zonal buckets have.
func (b *TieredBucket) DirsByTier(ctx context.Context, dir string) (all, zonal []string, err error) {
	zonal, err = b.Bucket.Dirs(ctx, dir)
	if err != nil {
		return nil, nil, err
	}
	archived, err := b.Archive.Dirs(ctx, dir)
	all = slices.Concat(zonal, archived)
	slices.Sort(all)
	return slices.Compact(all), zonal, err
}

// List implements backends.Bucket. It lists the zonal buckets first, and then the archive.
func (b *TieredBucket) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		for o, err := range b.Bucket.List(ctx, dir) {
			if !yield(o, err) || err != nil {
				return
			}
		}
		Only{b.Archive}.List(ctx, dir)(yield)
	}
}

// Only reads the archive without the zonal buckets. That suffices for data which has left them, because it never returns.
type Only struct{ *quorum.Bucket }

// List implements backends.Bucket.
func (b Only) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	return func(yield func(backends.Object, error) bool) {
		for o, err := range b.Bucket.List(ctx, dir) {
			o.IsArchived = true
			if !yield(o, err) || err != nil {
				return
			}
		}
	}
}

// ReadAt implements backends.Bucket.
func (b *TieredBucket) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	got, err := b.ReadValid(ctx, name, len(p), off, nil)
	copy(p, got)
	return err
}

// ReadValid reads from the tier that has the object. Names are unique across tiers.
func (b *TieredBucket) ReadValid(
	ctx context.Context, name string, length int, off int64, valid func([]byte) error,
) ([]byte, error) {
	got, err := b.Bucket.ReadValid(ctx, name, length, off, valid)
	if errors.Is(err, backends.ErrNotFound) {
		archived, archiveErr := b.Archive.ReadValid(ctx, name, length, off, valid)
		if !errors.Is(archiveErr, backends.ErrNotFound) {
			return archived, archiveErr
		}
	}
	return got, err
}

// Check is [quorum.Bucket.Check] for both tiers. They are checked concurrently, so that one cannot use up the other's time.
func (b *TieredBucket) Check(ctx context.Context) map[string]error {
	archiveFailures := make(chan map[string]error, 1)
	go func() { archiveFailures <- b.Archive.Check(ctx) }()
	failures := b.Bucket.Check(ctx)
	maps.Copy(failures, <-archiveFailures)
	return failures
}

// Close closes both tiers.
func (b *TieredBucket) Close() error { return cmp.Or(b.Bucket.Close(), b.Archive.Close()) }
