package catalog

import (
	"context"
	"fmt"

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
		return later
	}
	return p.Of(topic, partition)
}
