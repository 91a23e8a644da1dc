package gc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/walbridge/walbridge/server/incarnation"
)

// Usage is what the zones hold of one start of a broker's daemon.
type Usage struct {
	Incarnation uint32           `json:"incarnation"`
	Kind        incarnation.Kind `json:"kind"`
	// First and Last are its minutes, by its own clock.
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Objects and Bytes are those of all zones together: every copy counts.
	Objects int64 `json:"objects"`
	Bytes   int64 `json:"bytes"`
}

// Purge is what the zones hold of a broker up to a time. Nothing of it is protected: only a person can know that a broker will
// not come back.
type Purge struct {
	Usage []Usage
	s     *Collector
	zones []due
}

// PlanPurge finds out what the zones hold of the minutes of the broker that ended before a time. Every zone must answer. Of the
// options it needs the cluster, the broker and the zones.
func PlanPurge(ctx context.Context, opts Options, before time.Time) (*Purge, error) {
	s := New(opts)
	b := &Purge{s: s, zones: make([]due, len(s.zones))}
	looks := s.look(ctx, true)
	starts, minutes := map[uint32]*Usage{}, map[Window]bool{}
	var last uint32 // Its claim stays, so that numbers go on if the broker comes back.
	for i, l := range looks {
		if l.err != nil {
			return nil, l.err
		}
		last = max(last, slices.Max(append(slices.Collect(maps.Keys(l.claims)), 0)))
		for _, m := range l.minutes {
			if m.end().After(before) {
				continue
			}
			minutes[m] = true
			b.zones[i].minutes = append(b.zones[i].minutes, m)
			if starts[m.Incarnation] == nil {
				starts[m.Incarnation] = &Usage{Incarnation: m.Incarnation, First: m.Time, Last: m.Time}
			}
			if err := s.count(ctx, s.zones[i], m, starts[m.Incarnation]); err != nil {
				return nil, err
			}
		}
	}
	if before.After(time.Now()) { // Otherwise data stays or is yet to come, and the claims say of which kind it is.
		for i, l := range looks {
			for n := range l.claims {
				if n < last {
					b.zones[i].claims = append(b.zones[i].claims, n)
				}
			}
		}
	}
	s.learn(ctx, looks, maps.Keys(minutes))
	for _, n := range slices.Sorted(maps.Keys(starts)) {
		starts[n].Kind = s.kinds[n]
		b.Usage = append(b.Usage, *starts[n])
	}
	return b, nil
}

// count adds what a zone holds of a minute.
func (s *Collector) count(ctx context.Context, z *zone, m Window, to *Usage) error {
	if m.Time.Before(to.First) {
		to.First = m.Time
	}
	if m.Time.After(to.Last) {
		to.Last = m.Time
	}
	for o, err := range z.Bucket.List(ctx, s.dir(m)) {
		if err != nil {
			return fmt.Errorf("zone %s: %w", z.Name, err)
		}
		to.Objects++
		to.Bytes += o.Size
	}
	return nil
}

// Delete deletes all that was found.
func (b *Purge) Delete(ctx context.Context) error {
	errs := make([]error, len(b.zones))
	var zones sync.WaitGroup
	for i, z := range b.s.zones {
		zones.Go(func() {
			if err := b.s.delete(ctx, z, b.zones[i]); err != nil {
				errs[i] = fmt.Errorf("zone %s: %w", z.Name, err)
			}
		})
	}
	zones.Wait()
	return errors.Join(errs...)
}
