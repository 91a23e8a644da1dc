package gc

import (
	"context"
	"time"
)

// decideRelayed returns the Decision for a window of the relay.
func (s State) decideRelayed(w Window) Decision {
	d := Decision{Window: w, Age: s.age(w), Reason: withinRetention}
	d.IsOld = d.Age >= s.MaxOpenTime+RelayedRetention
	if d.IsOld {
		d.Expired = true
		d.Reason = "retention expired"
	}
	return d
}

// RunRelayed replaces Run while the daemon has no incarnation. It deletes only the relay's expired objects, every Interval
// until ctx is canceled. It requires only the options ClusterID, BrokerID, Zones, Clock and MaxOpenTime.
func (c *Collector) RunRelayed(ctx context.Context) {
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.collectRelayed(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// collectRelayed deletes the expired windows of this broker's relay from the buckets that are reachable.
func (c *Collector) collectRelayed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, Interval)
	defer cancel()
	listings := c.listBuckets(ctx, c.own.id, zonesOnly)
	state := State{Now: c.opts.Clock.Now(), Started: c.own.started, MaxOpenTime: c.opts.MaxOpenTime}
	_ = c.forEachZone(func(i int, z *zone) error { // The daemon already reports the missing quorum, and the next pass retries.
		var plan bucketPlan
		for _, id := range listings[i].windows {
			w := id.window()
			if w.IsRelayed() && state.decideRelayed(w).Expired {
				plan.windows = append(plan.windows, id.dir(c.opts.ClusterID))
			}
		}
		return z.execute(ctx, plan)
	})
}
