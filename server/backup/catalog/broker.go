package catalog

import (
	"context"
	"maps"

	"google.golang.org/protobuf/proto"

	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// backgroundConcurrency limits the windows that a daemon reads at a time, because it shares its memory and its link with the uploads.
const backgroundConcurrency = 8

// WithoutStale returns the reported pins, except those that the stored pins show as deleted, or with a later leader. A leader that has
// missed its fencing must not upload again what the cluster has erased since.
func (p *Pins) WithoutStale(reported map[Partition]*framev1.Pin) map[Partition]*framev1.Pin {
	current := maps.Clone(reported)
	maps.DeleteFunc(current, func(partition Partition, pin *framev1.Pin) bool {
		source := keyOfPin(pin)
		if pin.GetCopy() != nil {
			source = sourceKeyOf(pin)
		}
		return p.deleted[partition.TopicID] || p.deleted[source.topic] || p.latest.at(source).leaderEpoch > pin.GetLeaderEpoch()
	})
	return current
}

// ReadBroker indexes what one broker has uploaded of some partitions. Its logs have the pins that the leader's agent has reported
// before the call. They give verdicts, but cannot be read.
func ReadBroker(ctx context.Context, store Store, cluster string, broker int32, reported map[Partition]*framev1.Pin) (*Catalog, error) {
	c := New(cluster, store, func(p Partition) bool { return reported[p] != nil })
	c.root, c.concurrency, c.OmitsLocations = Root(cluster, &broker), backgroundConcurrency, true
	c.Pins = &Pins{latest: pinIndex{}}
	for _, pin := range reported {
		pin = proto.CloneOf(pin)
		pin.Copy, pin.LacksCopySinceMs = nil, nil // The own sections and each copy get a verdict of their own.
		c.Pins.latest[keyOfPin(pin)] = new(newStoredPin(pin))
	}
	return c, c.readWindows(ctx)
}
