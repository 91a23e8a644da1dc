package repair

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/catalog"
	"github.com/walbridge/walbridge/server/frame"
)

// damage is an object of which a zone has a corrupt frame, with the length before that.
type damage struct {
	zone   int
	object string
	length int64
}

// sample reads one frame back from a zone, any of all that are stored. If it is corrupt, the minute is looked at again, and the
// zone gets another copy of the object.
func (r *Repairer) sample(ctx context.Context, p Plan) {
	zone := rand.IntN(len(r.each))
	if len(p.Windows) == 0 || p.Unreachable[zone] {
		return
	}
	dir := p.Windows[rand.IntN(len(p.Windows))]
	object, at, err := r.pick(ctx, zone, dir)
	if err == nil && object.Name == "" {
		return // The zone has nothing of that minute.
	}
	if err == nil {
		err = r.check(ctx, zone, object, at)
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
		delete(r.minutes, dir)
		r.mu.Unlock()
	} else if err != nil {
		result = "error"
	}
	r.sampled.WithLabelValues(r.names[zone], result).Inc()
}

// pick returns any frame of a minute: an object and a position.
func (r *Repairer) pick(ctx context.Context, zone int, dir string) (object backends.Object, at int64, err error) {
	n := 0
	for o, err := range catalog.Objects(ctx, r.each[zone], dir) {
		if err != nil {
			return backends.Object{}, 0, err
		}
		if o.Size == 0 {
			continue
		}
		if n++; rand.IntN(n) == 0 {
			object = o
		}
	}
	if object.Name == "" {
		return object, 0, nil
	}
	n = 0
	end := int64(0)
	for f, err := range catalog.Frames(ctx, r.each[zone], object, frame.IndexOnly) {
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

// check reads the frame that begins there.
func (r *Repairer) check(ctx context.Context, zone int, o backends.Object, at int64) error {
	read := func(p []byte, off int64, valid func([]byte) error) error {
		got, err := r.each[zone].ReadValid(ctx, o.Name, len(p), at+off, valid)
		copy(p, got)
		return err
	}
	for _, err := range frame.Scan(o.Name, read, frame.Whole) {
		return err
	}
	return nil
}
