package catalog

import (
	"context"

	"github.com/walbridge/walbridge/server/backup/archive"
)

// TierOf returns the store from which to read an object or a window. For archived data, that saves a request to each zonal bucket.
func TierOf(store Store, isArchived bool) Store {
	if tiered, hasArchive := store.(*archive.TieredBucket); hasArchive && isArchived {
		return archive.Only{Bucket: tiered.Archive}
	}
	return store
}

// tierRecorder records in which tier Dirs has found each directory. It is not safe for concurrent use.
type tierRecorder struct {
	Store
	zonal map[string]bool
}

func (r tierRecorder) Dirs(ctx context.Context, dir string) ([]string, error) {
	tiered, hasArchive := r.Store.(*archive.TieredBucket)
	if !hasArchive {
		return r.Store.Dirs(ctx, dir)
	}
	all, zonal, err := tiered.DirsByTier(ctx, dir)
	for _, name := range zonal {
		r.zonal[name] = true
	}
	return all, err
}

// isArchived reports whether only the archive has a directory that Dirs has returned.
func (r tierRecorder) isArchived(dir string) bool {
	_, hasArchive := r.Store.(*archive.TieredBucket)
	return hasArchive && !r.zonal[dir]
}
