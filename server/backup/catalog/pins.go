package catalog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// maxDeletedTopics bounds the deleted topics that a broker remembers. GC needs a topic's ID only until the topic's data
// has expired.
const maxDeletedTopics = 10_000

// topicName matches the names that Kafka allows, and the empty string. A restore names a directory after the topic.
var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{0,249}$`)

// Pins holds the retention pins that the cluster's brokers have stored (ADR 33). A pin is a leader's statement of the
// first offset that its partition still requires. Each broker stores its pins in one object, and writes every change
// as a new object with the next sequence number.
//
// The zero value has no pins, and so retains all sections of the backup.
type Pins struct {
	cluster string
	// latest has each partition's pin with the highest leader epoch.
	latest map[partitionKey]*framev1.Pin
	// durable is like latest, but has only the pins whose object is in a quorum of buckets. A restore is certain to find
	// only those, so no data and no earlier pin may be deleted because of another one.
	durable map[partitionKey]*framev1.Pin
	// deleted is the set of topics that any broker lists as deleted.
	deleted map[TopicID]bool
	// sets has the content of each broker's latest intact pins object.
	sets map[int32]*framev1.PinSet
	// isDurable reports for each broker whether that object is in a quorum of buckets.
	isDurable map[int32]bool
	// isOutdated reports for each broker whether a newer object than that one is in a quorum of buckets, but corrupt.
	isOutdated map[int32]bool
	// sequences has the sequence numbers of each broker's pins objects, descending.
	sequences map[int32][]int64
}

type partitionKey struct {
	topic TopicID
	id    int32
}

func keyOfPin(p *framev1.Pin) partitionKey {
	return partitionKey{TopicID(p.GetTopicId()), p.GetPartition()}
}

// name returns the name of a pins object.
func (p *Pins) name(broker int32, sequence int64) string {
	return fmt.Sprintf("%s/pins/%d-%d", p.cluster, broker, sequence)
}

// CheckPins returns an error if a set is not valid.
func CheckPins(set *framev1.PinSet) error {
	for _, pin := range set.GetPartitions() {
		if len(pin.GetTopicId()) != len(TopicID{}) {
			return fmt.Errorf("a pin's topic id has %d bytes, want 16", len(pin.GetTopicId()))
		}
		if !topicName.MatchString(pin.GetTopic()) {
			return fmt.Errorf("a pin has the invalid topic name %.80q", pin.GetTopic())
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
		cluster:    cluster,
		latest:     map[partitionKey]*framev1.Pin{},
		durable:    map[partitionKey]*framev1.Pin{},
		isDurable:  map[int32]bool{},
		isOutdated: map[int32]bool{},
		deleted:    map[TopicID]bool{},
		sets:       map[int32]*framev1.PinSet{},
		sequences:  map[int32][]int64{},
	}
	objects, err := p.list(ctx, store)
	if err != nil {
		return nil, fmt.Errorf("list retention pins: %w", err)
	}
	for broker := range p.sequences {
		if err := p.readLatest(ctx, store, broker, objects); err != nil {
			return nil, fmt.Errorf("read retention pins: %w", err)
		}
	}
	return p, nil
}

// list fills p.sequences, and returns the pins objects by name. It ignores objects whose name is not canonical.
func (p *Pins) list(ctx context.Context, store Store) (map[string]backends.Object, error) {
	objects := map[string]backends.Object{}
	for o, err := range store.List(ctx, p.cluster+"/pins") {
		if err != nil {
			return nil, err
		}
		var broker int32
		var sequence int64
		_, parseErr := fmt.Sscanf(path.Base(o.Name), "%d-%d", &broker, &sequence)
		if parseErr != nil || o.Name != p.name(broker, sequence) {
			continue
		}
		if _, isDuplicate := objects[o.Name]; isDuplicate {
			continue
		}
		objects[o.Name] = o
		p.sequences[broker] = append(p.sequences[broker], sequence)
	}
	for _, sequences := range p.sequences {
		slices.Sort(sequences)
		slices.Reverse(sequences)
	}
	return objects, nil
}

// readLatest adds the pins from a broker's intact object with the highest sequence number, if there is such an object.
func (p *Pins) readLatest(ctx context.Context, store Store, broker int32, objects map[string]backends.Object) error {
	for _, sequence := range p.sequences[broker] {
		set := &framev1.PinSet{}
		object := objects[p.name(broker, sequence)]
		err := readMessage(ctx, store, object, set)
		if err != nil && !IsLost(err) {
			return err
		}
		if err == nil && CheckPins(set) == nil {
			p.add(broker, set, object.DurableSize == object.Size)
			break
		}
		// An interrupted write leaves an object that is empty, or that no quorum has.
		if object.DurableSize > 0 && !errors.Is(err, backends.ErrNotFound) {
			p.isOutdated[broker] = true
		}
	}
	return nil
}

func (p *Pins) add(broker int32, set *framev1.PinSet, isDurable bool) {
	p.sets[broker] = set
	p.isDurable[broker] = isDurable
	for _, pin := range set.GetPartitions() {
		keepLatest(p.latest, pin)
		if isDurable {
			keepLatest(p.durable, pin)
		}
	}
	for _, id := range set.GetDeletedTopicIds() {
		p.deleted[TopicID(id)] = true
	}
}

// keepLatest adds a pin, unless its partition has one of the same or a later leader epoch.
func keepLatest(pins map[partitionKey]*framev1.Pin, pin *framev1.Pin) {
	key := keyOfPin(pin)
	other := pins[key]
	if other == nil || pin.GetLeaderEpoch() > other.GetLeaderEpoch() {
		pins[key] = pin
	}
}

// IsOutdated reports whether a broker's latest pins are corrupt, so that only earlier ones are known.
func (p *Pins) IsOutdated(broker int32) bool { return p.isOutdated[broker] }

// StoredBy returns the pins in a broker's object.
func (p *Pins) StoredBy(broker int32) []*framev1.Pin { return p.sets[broker].GetPartitions() }

// Forget makes Of return nil instead of the pins that match.
func (p *Pins) Forget(matches func(*framev1.Pin) bool) {
	maps.DeleteFunc(p.latest, func(_ partitionKey, pin *framev1.Pin) bool { return matches(pin) })
}

// Of returns the pin of the partition's latest leader, or nil.
func (p *Pins) Of(topic TopicID, partition int32) *framev1.Pin {
	return p.latest[partitionKey{topic, partition}]
}

// Retains reports whether a section that is past the retention period must be kept. A section of the backup is kept unless its
// topic was deleted, or a durable pin proves that its offsets are no longer required.
func (p *Pins) Retains(e *framev1.Entry) bool {
	topic := TopicID(e.GetTopicId())
	if e.GetRelayed() || p.deleted[topic] {
		return false
	}
	pin := p.Of(topic, e.GetPartition())
	if pin == nil || pin != p.durable[keyOfPin(pin)] {
		return true
	}
	if !e.GetRestorable() {
		return true // The entry has no offsets to compare.
	}
	if e.GetLeaderEpoch() > pin.GetLeaderEpoch() {
		return true // A later leader may have restarted the log at a lower offset.
	}
	return e.GetLastOffset() >= pin.GetFirstRequiredOffset()
}

// PinsUpdate is the change to the buckets that stores a broker's new pins.
type PinsUpdate struct {
	// Name and Content describe the object to write.
	Name    string
	Content []byte
	// Obsolete lists the objects to delete after the write. It excludes the broker's previous object, so that a
	// concurrent listing cannot miss both the previous and the new object.
	Obsolete []string
}

// Update merges a broker's valid report with the broker's stored pins, and returns the change that stores the result.
// It returns nil if the stored pins are up to date and durable. It does not modify p.
func (p *Pins) Update(broker int32, report *framev1.PinSet) *PinsUpdate {
	stored := p.sets[broker]
	merged := p.merge(stored, report)
	if p.isDurable[broker] && proto.Equal(stored, merged) {
		return nil
	}
	var nextSequence int64
	var obsolete []string
	for i, sequence := range p.sequences[broker] {
		nextSequence = max(nextSequence, sequence+1)
		if i > 0 {
			obsolete = append(obsolete, p.name(broker, sequence))
		}
	}
	return &PinsUpdate{Name: p.name(broker, nextSequence), Content: Seal(merged), Obsolete: obsolete}
}

// merge combines a broker's stored pins with its report. A pin that is not reported again is kept until a later leader's
// pin is durable: if all records have expired, the pin is the only evidence of the log end offset.
func (p *Pins) merge(stored, report *framev1.PinSet) *framev1.PinSet {
	isDeleted := map[TopicID]bool{}
	var deletedIDs [][]byte
	for _, id := range slices.Concat(stored.GetDeletedTopicIds(), report.GetDeletedTopicIds()) {
		if !isDeleted[TopicID(id)] {
			isDeleted[TopicID(id)] = true
			deletedIDs = append(deletedIDs, id)
		}
	}
	if len(deletedIDs) > maxDeletedTopics {
		deletedIDs = deletedIDs[len(deletedIDs)-maxDeletedTopics:]
	}

	pins := map[partitionKey]*framev1.Pin{}
	for _, pin := range slices.Concat(stored.GetPartitions(), report.GetPartitions()) {
		key := keyOfPin(pin)
		isTopicDeleted := isDeleted[key.topic] || p.deleted[key.topic]
		hasLaterLeader := pin.GetLeaderEpoch() < p.durable[key].GetLeaderEpoch()
		if !isTopicDeleted && !hasLaterLeader {
			pins[key] = pin
		}
	}
	sortedPins := slices.SortedFunc(maps.Values(pins), func(a, b *framev1.Pin) int {
		return cmp.Or(bytes.Compare(a.GetTopicId(), b.GetTopicId()), cmp.Compare(a.GetPartition(), b.GetPartition()))
	})
	return &framev1.PinSet{Partitions: sortedPins, DeletedTopicIds: deletedIDs}
}
