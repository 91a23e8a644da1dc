package repair

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/catalog"
	"github.com/walbridge/walbridge/server/format/frame"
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
	picked, err := r.pickFrame(ctx, zone, dir)
	if err == nil {
		if picked.object.Name == "" {
			return // The window is empty in this bucket.
		}
		err = r.verifyFrame(ctx, zone, picked)
	}
	if errors.Is(err, backends.ErrChecksum) { // Other errors say nothing about the replica.
		r.logger.Warn("found a corrupt object replica; repairing it from another bucket", "zone", r.names[zone],
			"object", picked.object.Name, "offset", picked.position, "err", err)
		r.recordDamage(dir, damage{zone: zone, object: picked.object.Name, length: picked.position})
	}
}

// recordDamage remembers a corrupt replica, and makes the next pass repair its window.
func (r *Repairer) recordDamage(dir string, d damage) {
	if !slices.Contains(r.damaged[dir], d) {
		r.damaged[dir] = append(r.damaged[dir], d)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.windows, dir)
}

// frameLocation locates a frame in a bucket.
type frameLocation struct {
	object   backends.Object
	position int64
}

// pickFrame selects a random object of a window, and a random frame in that object. The result is zero if the window has
// no data. If the scan of the object fails, the result locates the unreadable frame.
func (r *Repairer) pickFrame(ctx context.Context, zone int, dir string) (frameLocation, error) {
	w, err := catalog.ListWindow(ctx, r.buckets[zone], dir)
	if err != nil {
		return frameLocation{}, err
	}
	objects := slices.DeleteFunc(w.Objects, func(o backends.Object) bool { return o.Size == 0 })
	if len(objects) == 0 {
		return frameLocation{}, nil
	}
	picked := frameLocation{object: objects[rand.IntN(len(objects))]}
	var frameCount int
	var nextPosition int64
	for f, err := range catalog.Frames(ctx, r.buckets[zone], picked.object, frame.IndexOnly) {
		if err != nil {
			picked.position = nextPosition
			return picked, err
		}
		// This is reservoir sampling: if the n-th frame is taken with probability 1/n, all frames are equally likely.
		frameCount++
		if rand.IntN(frameCount) == 0 {
			picked.position = f.Position
		}
		nextPosition = f.Position + f.Size()
	}
	return picked, nil
}

// verifyFrame reads a frame from one bucket, and verifies its checksums.
func (r *Repairer) verifyFrame(ctx context.Context, zone int, location frameLocation) error {
	name := location.object.Name
	read := func(p []byte, off int64, valid func([]byte) error) error {
		got, err := r.buckets[zone].ReadValid(ctx, name, len(p), location.position+off, valid)
		copy(p, got)
		return err
	}
	for _, err := range frame.Scan(name, read, frame.Whole) {
		return err // Only the first frame is verified.
	}
	return nil
}
