package catalog

import (
	"context"
	"iter"
	"maps"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// This file has the parts of a Catalog that only the commands use, and that need its private state.

// LiveAge is the age of a window or a pin up to which its writer may still be running.
const LiveAge = time.Hour

// ReadWithHistory is like Read, but also reads the earlier pins and the erasure markers, which explain records that are gone. retention is
// the daemons' setting of that name. A later call reads the pins and the open windows again.
func (c *Catalog) ReadWithHistory(ctx context.Context, retention time.Duration) error {
	pins, err := readPinsForVerdicts(ctx, c.store, c.cluster, retention)
	if err != nil {
		return err
	}
	c.Pins, c.EarlierPins = &pins.Latest, pins.earlier
	c.erased, err = readErasures(ctx, c.store, c.cluster, c.Pins)
	if err != nil {
		return err
	}
	for broker := range c.Pins.sets {
		c.recordActivity(c.Pins.ReportedAt(broker))
	}
	isTooNew := func(pin *framev1.Pin) bool {
		return c.isTooNew(Partition{Topic: pin.GetTopic(), ID: pin.GetPartition()}, pin.GetLeaderEpoch())
	}
	if err := c.Pins.rewind(ctx, c.store, isTooNew); err != nil {
		return err
	}
	return c.readWindows(ctx)
}

// IsExpired reports whether a deleted topic's records need not be in the buckets any more.
func (c *Catalog) IsExpired(id TopicID) bool {
	return c.EarlierPins.IsDeleted(id) || c.erased.topics[id]
}

// WasLiveAt reports whether the cluster's newest window or pins were at most LiveAge old at a time. Call it after ReadWithHistory.
func (c *Catalog) WasLiveAt(t time.Time) bool { return t.Sub(c.lastActivity) <= LiveAge }

// Accepts reports whether the filter of New accepts a partition. It must not be called during a read.
func (c *Catalog) Accepts(p Partition) bool { return c.filter(p) }

// StoredPartitions yields the indexed partitions, including copies, in no order.
func (c *Catalog) StoredPartitions() iter.Seq[Partition] { return maps.Keys(c.partitions) }
