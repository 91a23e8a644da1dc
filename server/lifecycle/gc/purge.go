package gc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Usage summarizes the stored data of one incarnation.
type Usage struct {
	Incarnation uint32 `json:"incarnation"`
	Kind        string `json:"kind"` // see incarnation.Kind.Label
	// First and Last are its oldest and newest window, by its own clock.
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Objects and Bytes count every replica in every bucket.
	Objects int64 `json:"objects"`
	Bytes   int64 `json:"bytes"`
}

// Purge is a planned deletion of a broker's data. It ignores retention and pins, and so can delete the only copy of
// RF=1 data. It must run only on an operator's request.
type Purge struct {
	Usage     []Usage
	collector *Collector
	zones     []bucketPlan
}

// PlanPurge lists the broker's windows that end no later than before. It fails unless every bucket is reachable. Only
// ClusterID, BrokerID and Zones are required in opts.
func PlanPurge(ctx context.Context, opts Options, before time.Time) (*Purge, error) {
	c := New(opts)
	p := &Purge{collector: c, zones: make([]bucketPlan, len(c.zones))}
	listings := c.listBuckets(ctx, true)
	usage, windows := map[uint32]*Usage{}, map[Window]bool{}
	var last uint32 // Keep the highest claim, so that incarnations still increase if the broker returns.
	for i, l := range listings {
		if l.err != nil {
			return nil, l.err
		}
		last = max(last, slices.Max(append(slices.Collect(maps.Keys(l.claims)), 0)))
		for _, w := range l.windows {
			if w.end().After(before) {
				continue
			}
			windows[w] = true
			p.zones[i].windows = append(p.zones[i].windows, w)
			if usage[w.Incarnation] == nil {
				usage[w.Incarnation] = &Usage{Incarnation: w.Incarnation, First: w.Time, Last: w.Time}
			}
			if err := c.addUsage(ctx, c.zones[i], w, usage[w.Incarnation]); err != nil {
				return nil, err
			}
		}
	}
	if before.After(time.Now()) { // Otherwise data may remain, and GC needs the claims to determine its kind.
		for i, l := range listings {
			for n := range l.claims {
				if n < last {
					p.zones[i].claims = append(p.zones[i].claims, n)
				}
			}
		}
	}
	c.resolveKinds(ctx, listings, maps.Keys(windows))
	for _, n := range slices.Sorted(maps.Keys(usage)) {
		usage[n].Kind = c.kinds[n].Label()
		p.Usage = append(p.Usage, *usage[n])
	}
	return p, nil
}

// addUsage counts a window's objects in one bucket.
func (c *Collector) addUsage(ctx context.Context, z *zone, w Window, to *Usage) error {
	if w.Time.Before(to.First) {
		to.First = w.Time
	}
	if w.Time.After(to.Last) {
		to.Last = w.Time
	}
	for o, err := range z.Bucket.List(ctx, c.dir(w)) {
		if err != nil {
			return fmt.Errorf("zone %s: %w", z.Name, err)
		}
		to.Objects++
		to.Bytes += o.Size
	}
	return nil
}

// Delete executes the purge.
func (p *Purge) Delete(ctx context.Context) error {
	errs := make([]error, len(p.zones))
	var zones sync.WaitGroup
	for i, z := range p.collector.zones {
		zones.Go(func() {
			if err := p.collector.execute(ctx, z, p.zones[i]); err != nil {
				errs[i] = fmt.Errorf("zone %s: %w", z.Name, err)
			}
		})
	}
	zones.Wait()
	return errors.Join(errs...)
}
