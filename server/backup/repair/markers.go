package repair

import (
	"context"
	"errors"
	"path"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
)

// maxMarkerBytes bounds the size of a marker. A larger object was not written by Walbridge, and is not copied.
const maxMarkerBytes = 64 << 20

// repairMarkers copies markers to the reachable buckets that lack them. Otherwise replacing buckets would undo a fence.
// After a failed copy, it skips that bucket and continues with the others.
func (r *Repairer) repairMarkers(ctx context.Context, p Plan) error {
	copyErrs := make([]error, len(r.buckets))
	for _, dir := range p.Markers {
		listings, err := r.listMarkers(ctx, dir, p.Unreachable)
		if err != nil {
			return err
		}
		isPins := path.Base(dir) == "pins"
		for name, size := range longestReplicas(listings) {
			if size > maxMarkerBytes {
				continue
			}
			for i, markers := range listings {
				if p.Unreachable[i] || copyErrs[i] != nil {
					continue
				}
				replicaSize, exists := markers[name]
				switch {
				case isPins && replicaSize < size:
					copyErrs[i] = r.copyChecksummed(ctx, name, size, i, exists)
				case !isPins && !exists:
					copyErrs[i] = r.copyFenceMarker(ctx, name, size, i)
				}
			}
		}
	}
	return errors.Join(copyErrs...)
}

// listMarkers lists a directory in each bucket. Unreachable buckets get an empty listing.
func (r *Repairer) listMarkers(ctx context.Context, dir string, unreachable []bool) ([]listing, error) {
	listings := make([]listing, len(r.buckets))
	for i, bucket := range r.buckets {
		listings[i] = listing{}
		if unreachable[i] {
			continue
		}
		for o, err := range backends.ListBounded(ctx, bucket, dir) {
			if err != nil {
				return nil, err
			}
			listings[i][o.Name] = max(listings[i][o.Name], o.Size)
		}
	}
	return listings, nil
}

// copyChecksummed copies pins, or a part of a snapshot of the groups, to the bucket with the index zone. size is in bytes. hasPart reports
// whether an interrupted write has left a part of the object in that bucket.
//
// It copies only intact objects. Readers ignore the remains of an interrupted write while no quorum has them. In a quorum, they would
// count as the broker's latest pins, and as corrupt.
func (r *Repairer) copyChecksummed(ctx context.Context, name string, size int64, zone int, hasPart bool) error {
	content, err := r.all.ReadValid(ctx, name, int(size), 0, catalog.VerifyChecksummed)
	if catalog.IsLost(err) {
		return nil
	}
	if err != nil {
		return r.copyError(name, zone, err)
	}
	if hasPart {
		if _, err := r.buckets[zone].Delete(ctx, []string{name}); err != nil {
			return r.copyError(name, zone, err)
		}
	}
	return r.writeMarker(ctx, name, content, zone)
}

// copyFenceMarker copies a fence marker of the given size in bytes to the bucket with the index zone. Only its name matters, so the
// remains of an interrupted write count too.
func (r *Repairer) copyFenceMarker(ctx context.Context, name string, size int64, zone int) error {
	if size == 0 {
		return r.writeMarker(ctx, name, []byte("\n"), zone)
	}
	content, err := r.all.ReadValid(ctx, name, int(size), 0, nil)
	if errors.Is(err, backends.ErrNotFound) {
		return nil
	}
	if err != nil {
		return r.copyError(name, zone, err)
	}
	return r.writeMarker(ctx, name, content, zone)
}

func (r *Repairer) writeMarker(ctx context.Context, name string, content []byte, zone int) error {
	err := backends.Write(backends.WithAtomicWrite(ctx), r.buckets[zone], name, content)
	if err == nil || errors.Is(err, backends.ErrNotFound) { // Its writer may have deleted it meanwhile.
		return nil
	}
	if errors.Is(err, backends.ErrExists) && r.hasMarker(ctx, name, zone) {
		return nil
	}
	return r.copyError(name, zone, err)
}

// hasMarker reports whether a bucket is known to have a marker, which may be empty. ErrExists does not prove that: it can also mean that
// another goroutine has begun a write, which may still fail.
func (r *Repairer) hasMarker(ctx context.Context, name string, zone int) bool {
	err := r.buckets[zone].ReadAt(ctx, name, make([]byte, 1), 0)
	return err == nil || errors.Is(err, backends.ErrRange)
}
