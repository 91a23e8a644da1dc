package catalog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// EachStored calls visit with every pin of every intact pins object, also of the earlier ones, in no order.
func (p *Pins) EachStored(ctx context.Context, store Store, visit func(*framev1.Pin)) error {
	for broker, sequences := range p.listing.sequences {
		for _, sequence := range sequences {
			set, err := readPinSet(ctx, store, p.listing.objects[p.listing.name(broker, sequence)])
			if err != nil && !IsLost(err) {
				return fmt.Errorf("read earlier retention pins: %w", err)
			}
			for _, pin := range set.GetPartitions() {
				visit(pin)
			}
		}
	}
	return nil
}

// Newest is like [Pins.Of], but ignores [Catalog.LeaderEpochs].
func (p *Pins) Newest(topic TopicID, partition int32) *framev1.Pin {
	if later := p.later[partitionKey{topic, partition}]; later != nil {
		return later.message
	}
	return p.Of(topic, partition)
}

// SelectionTime returns when a topic was last selected or deselected, given the pin of its partition 0. It is zero if that is unknown.
func SelectionTime(pin *framev1.Pin) time.Time {
	return timeOf(pin.GetSettings().GetSelectionChangedAtMs())
}

// LeaderRanks returns a function that gives the position of a partition's last leader among all last leaders. A retired broker's pins of
// deleted topics stay forever, but take no position. The result is 0 for a partition without a pin.
func (p *Pins) LeaderRanks() func(Partition) int {
	newest := p.LastReport()
	isLeader := map[int32]bool{}
	for pin := range p.All() {
		isRetired := newest.Sub(p.ReportedAt(p.authors[pin])) > LiveAge
		if pin.GetCopy() == nil && (!isRetired || !p.deleted[keyOfPin(pin).topic]) {
			isLeader[p.authors[pin]] = true
		}
	}
	leaders := slices.Sorted(maps.Keys(isLeader))
	return func(partition Partition) int {
		pin := p.Of(partition.TopicID, partition.ID)
		if pin == nil {
			return 0
		}
		rank, _ := slices.BinarySearch(leaders, p.authors[pin])
		return rank
	}
}
