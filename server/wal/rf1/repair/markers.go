package repair

import (
	"context"
	"errors"
	"fmt"

	"github.com/walbridge/walbridge/backends"
)

// maxMarkerBytes bounds the size of a marker. Larger objects are foreign.
const maxMarkerBytes = 64 << 20

// repairMarkers copies markers to the buckets that lack them. Otherwise replacing buckets would undo a fence.
func (r *Repairer) repairMarkers(ctx context.Context, p Plan) error {
	errs := make([]error, len(r.buckets))
	for _, dir := range p.Markers {
		all, zones := listing{}, make([]listing, len(r.buckets))
		for i, zone := range r.buckets {
			if p.Unreachable[i] {
				continue
			}
			zones[i] = listing{}
			for o, err := range zone.List(ctx, dir) {
				if err != nil {
					return err
				}
				zones[i][o.Name], all[o.Name] = o.Size, max(all[o.Name], o.Size)
			}
		}
		for name, size := range all {
			for i, zone := range zones {
				if _, exists := zone[name]; zone != nil && !exists && errs[i] == nil && size <= maxMarkerBytes {
					errs[i] = r.copyMarker(ctx, name, size, i)
				}
			}
		}
	}
	return errors.Join(errs...)
}

func (r *Repairer) copyMarker(ctx context.Context, name string, size int64, zone int) (err error) {
	content := []byte("\n") // An interrupted write leaves an empty marker, which counts too.
	if size > 0 {
		content, err = r.all.ReadValid(ctx, name, int(size), 0, nil)
	}
	if err == nil {
		err = backends.Write(ctx, r.buckets[zone], name, content)
	}
	if err == nil || errors.Is(err, backends.ErrExists) || errors.Is(err, backends.ErrNotFound) {
		return nil // Its writer may have completed or deleted it meanwhile.
	}
	return fmt.Errorf("copy %s to zone %s: %w", name, r.names[zone], err)
}
