package daemon

import (
	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/server/lifecycle/archive"
	"github.com/walbridge/walbridge/server/lifecycle/gc"
)

// archiveName is what the archive is called beside the zones.
const archiveName = "archive"

// newArchive returns the zones together with the archive, and what fills it. Close the archive, but not the zones.
func newArchive(opts Options, zones *quorum.Bucket) (*archive.TieredBucket, *gc.Archive, error) {
	store, err := quorum.New([]backends.Zone{{Name: archiveName, Bucket: opts.Archive}}, quorum.Relaxed)
	if err != nil {
		return nil, nil, err
	}
	archiver, err := archive.New(opts.Zones, opts.Quorum.Local, store)
	return &archive.TieredBucket{Bucket: zones, Archive: store}, &gc.Archive{
		Zone: backends.Zone{Name: archiveName, Bucket: opts.Archive}, Store: archiver.Store,
	}, err
}
