package repair

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/wal/catalog"
)

// damage identifies a corrupt replica and the length of its intact prefix.
type damage struct {
	zone   int
	object string
	length int64
}

// sample verifies a random frame in a random bucket. If the frame is corrupt, its window is scheduled for repair.
func (r *Repairer) sample(ctx context.Context, p Plan) {
	zone := rand.IntN(len(r.buckets))
	if len(p.Windows) == 0 || p.Unreachable[zone] {
		return
	}
	dir := p.Windows[rand.IntN(len(p.Windows))]
	object, at, err := r.pickFrame(ctx, zone, dir)
	if err == nil && object.Name == "" {
		return // The window is empty in this bucket.
	}
	if err == nil {
		err = r.verifyFrame(ctx, zone, object, at)
	}
	result := "ok"
	if errors.Is(err, backends.ErrChecksum) {
		result = "corrupt"
		r.logger.Warn("found a corrupt object replica; repairing it from another bucket", "zone", r.names[zone],
			"object", object.Name, "offset", at, "err", err)
		if d := (damage{zone, object.Name, at}); !slices.Contains(r.damaged[dir], d) {
			r.damaged[dir] = append(r.damaged[dir], d)
		}
		r.mu.Lock()
		delete(r.windows, dir)
		r.mu.Unlock()
	} else if err != nil {
		result = "error"
	}
	r.sampled.WithLabelValues(r.names[zone], result).Inc()
}

// pickFrame selects a random object of a window, and a random frame in it by reservoir sampling.
func (r *Repairer) pickFrame(ctx context.Context, zone int, dir string) (object backends.Object, at int64, err error) {
	w, err := catalog.ListWindow(ctx, r.buckets[zone], dir)
	if err != nil {
		return object, 0, err
	}
	objects := slices.DeleteFunc(w.Objects, func(o backends.Object) bool { return o.Size == 0 })
	if len(objects) == 0 {
		return object, 0, nil
	}
	object = objects[rand.IntN(len(objects))]
	n, end := 0, int64(0)
	for f, err := range catalog.Frames(ctx, r.buckets[zone], object, frame.IndexOnly) {
		if err != nil {
			return object, end, err
		}
		if n++; rand.IntN(n) == 0 {
			at = f.Position
		}
		end = f.Position + f.Size()
	}
	return object, at, nil
}

// verifyFrame reads the frame at the given position from one bucket.
func (r *Repairer) verifyFrame(ctx context.Context, zone int, o backends.Object, at int64) error {
	read := func(p []byte, off int64, valid func([]byte) error) error {
		got, err := r.buckets[zone].ReadValid(ctx, o.Name, len(p), at+off, valid)
		copy(p, got)
		return err
	}
	for _, err := range frame.Scan(o.Name, read, frame.Whole) {
		return err
	}
	return nil
}
