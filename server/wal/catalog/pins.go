package catalog

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// maxDeletedTopics bounds the deleted topics that a broker remembers. GC needs one only until its data has expired.
const maxDeletedTopics = 10_000

// Pins holds the retention pins that the cluster's brokers have stored (ADR 33). The zero value releases no section.
type Pins struct {
	cluster string
	// latest has each partition's pin with the highest leader epoch.
	latest  map[partitionKey]*framev1.Pin
	deleted map[TopicID]bool
	sets    map[int32]*framev1.PinSet
	// sequences has the numbers of each broker's pins objects, descending.
	sequences map[int32][]int64
}

type partitionKey struct {
	topic TopicID
	id    int32
}

func keyOfPin(p *framev1.Pin) partitionKey {
	return partitionKey{TopicID(p.GetTopicId()), p.GetPartition()}
}

func (p *Pins) name(broker int32, sequence int64) string {
	return fmt.Sprintf("%s/pins/%d-%d", p.cluster, broker, sequence)
}

// CheckPins returns an error if a set is not valid.
func CheckPins(set *framev1.PinSet) error {
	for _, pin := range set.GetPartitions() {
		if len(pin.GetTopicId()) != len(TopicID{}) {
			return fmt.Errorf("a pin's topic id has %d bytes, want 16", len(pin.GetTopicId()))
		}
	}
	for _, id := range set.GetDeletedTopicIds() {
		if len(id) != len(TopicID{}) {
			return fmt.Errorf("a deleted topic's id has %d bytes, want 16", len(id))
		}
	}
	return nil
}

// ReadPins reads the latest intact pins object of every broker.
func ReadPins(ctx context.Context, store Store, cluster string) (*Pins, error) {
	p := &Pins{
		cluster: cluster, latest: map[partitionKey]*framev1.Pin{}, deleted: map[TopicID]bool{},
		sets: map[int32]*framev1.PinSet{}, sequences: map[int32][]int64{},
	}
	objects := map[string]backends.Object{}
	for o, err := range store.List(ctx, cluster+"/pins") {
		if err != nil {
			return nil, fmt.Errorf("list retention pins: %w", err)
		}
		broker, sequence := int32(0), int64(0)
		if _, err := fmt.Sscanf(path.Base(o.Name), "%d-%d", &broker, &sequence); err == nil &&
			o.Name == p.name(broker, sequence) && objects[o.Name].Name == "" {
			objects[o.Name], p.sequences[broker] = o, append(p.sequences[broker], sequence)
		}
	}
	for broker, sequences := range p.sequences {
		slices.SortFunc(sequences, func(a, b int64) int { return cmp.Compare(b, a) })
		for _, sequence := range sequences {
			set := &framev1.PinSet{}
			err := readMessage(ctx, store, objects[p.name(broker, sequence)], set)
			if err != nil && !IsLost(err) {
				return nil, fmt.Errorf("read retention pins: %w", err)
			}
			if err == nil && CheckPins(set) == nil {
				p.add(broker, set)
				break
			}
		}
	}
	return p, nil
}

func (p *Pins) add(broker int32, set *framev1.PinSet) {
	p.sets[broker] = set
	for _, pin := range set.GetPartitions() {
		if other := p.latest[keyOfPin(pin)]; other == nil || pin.GetLeaderEpoch() > other.GetLeaderEpoch() {
			p.latest[keyOfPin(pin)] = pin
		}
	}
	for _, id := range set.GetDeletedTopicIds() {
		p.deleted[TopicID(id)] = true
	}
}

// Of returns the pin of the partition's latest leader, or nil.
func (p *Pins) Of(topic TopicID, partition int32) *framev1.Pin {
	return p.latest[partitionKey{topic, partition}]
}

// Retains reports whether a section that is past the retention period must be kept. If in doubt, it must.
func (p *Pins) Retains(e *framev1.Entry) bool {
	topic := TopicID(e.GetTopicId())
	if e.GetReplicated() || e.GetRelayed() || p.deleted[topic] {
		return false
	}
	pin := p.Of(topic, e.GetPartition())
	return pin == nil || !e.GetRestorable() || e.GetLeaderEpoch() > pin.GetLeaderEpoch() ||
		e.GetLastOffset() >= pin.GetFirstRequiredOffset()
}

// Update merges a broker's valid report into its stored pins. If they change, it returns the object to write, and the
// objects to delete afterwards. These exclude the previous one, so that a concurrent listing cannot miss both.
//
// A pin that is not reported again is kept until a later leader replaces it: if all records have expired, it is the
// only evidence of the log end offset.
func (p *Pins) Update(broker int32, report *framev1.PinSet) (name string, content []byte, obsolete []string) {
	before, after := p.sets[broker], &framev1.PinSet{}
	deleted := map[TopicID]bool{}
	for _, id := range slices.Concat(before.GetDeletedTopicIds(), report.GetDeletedTopicIds()) {
		if !deleted[TopicID(id)] {
			deleted[TopicID(id)], after.DeletedTopicIds = true, append(after.DeletedTopicIds, id)
		}
	}
	after.DeletedTopicIds = after.DeletedTopicIds[max(0, len(after.DeletedTopicIds)-maxDeletedTopics):]
	pins := map[partitionKey]*framev1.Pin{}
	for _, pin := range slices.Concat(before.GetPartitions(), report.GetPartitions()) {
		key := keyOfPin(pin)
		if !deleted[key.topic] && !p.deleted[key.topic] && pin.GetLeaderEpoch() >= p.latest[key].GetLeaderEpoch() {
			pins[key] = pin
		}
	}
	after.Partitions = slices.SortedFunc(maps.Values(pins), func(a, b *framev1.Pin) int {
		return cmp.Or(bytes.Compare(a.GetTopicId(), b.GetTopicId()), cmp.Compare(a.GetPartition(), b.GetPartition()))
	})
	if before != nil && proto.Equal(before, after) {
		return "", nil, nil
	}
	next := int64(0)
	for i, sequence := range p.sequences[broker] {
		if next = max(next, sequence+1); i > 0 {
			obsolete = append(obsolete, p.name(broker, sequence))
		}
	}
	return p.name(broker, next), Seal(after), obsolete
}
