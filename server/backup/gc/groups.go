package gc

import (
	"context"
	"slices"
	"time"

	"github.com/walbridge/walbridge/server/backup/groupstore"
)

// groupsMargin is how long an hour of snapshots must have begun before the pins on which GC acts. It covers the hour itself, and another
// one for the age of a deleted topic's last snapshot, and for differences between the brokers' clocks.
const groupsMargin = 2 * time.Hour

// WriteGroups stores a part of a snapshot of the broker's groups, unless the broker has a newer daemon. It takes ownership of encoded.
func (c *Collector) WriteGroups(ctx context.Context, startedAtMs int64, part int, encoded []byte) error {
	if c.snapshot.Load().forPins.HasNewerDaemon {
		return ErrNewerDaemon
	}
	id := groupstore.ID{Broker: c.opts.BrokerID, StartedAtMs: startedAtMs}
	return groupstore.WritePart(ctx, c.opts.Zonal, c.opts.ClusterID, id, part, encoded)
}

// lastExpiredHour returns the start of the newest hour whose snapshots this daemon must delete, or the zero time. The snapshots belong to
// no broker, so one daemon is responsible for them.
func (c *Collector) lastExpiredHour(p *pass) time.Time {
	if !p.listing.isLowestBroker || p.pins.Usable == nil {
		return time.Time{}
	}
	since := p.pins.Usable.RetainsSince(c.pins.Report().LiveBrokers)
	if since.IsZero() {
		return time.Time{}
	}
	return since.Add(-groupsMargin).Truncate(time.Hour)
}

// deleteGroups deletes a bucket's snapshots up to an hour, inclusive. After a success, it makes no request until that hour changes.
func (b *bucket) deleteGroups(ctx context.Context, cluster string, lastExpired time.Time) error {
	if lastExpired.IsZero() || lastExpired.Equal(b.lastDeletedHour) {
		return nil
	}
	hours, err := groupstore.Hours(ctx, b.Bucket, cluster)
	if err != nil {
		return err
	}
	for _, hour := range slices.Backward(hours) {
		if hour.After(lastExpired) {
			break
		}
		if err := b.deleteHour(ctx, cluster, hour); err != nil {
			return err
		}
	}
	b.lastDeletedHour = lastExpired
	return nil
}

func (b *bucket) deleteHour(ctx context.Context, cluster string, hour time.Time) error {
	snapshots, err := groupstore.List(ctx, b.Bucket, cluster, hour)
	if err != nil {
		return err
	}
	var names []string
	for _, listed := range snapshots {
		for _, part := range listed.Parts {
			names = append(names, part.Name)
		}
	}
	return b.Delete(ctx, names)
}
