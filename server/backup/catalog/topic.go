package catalog

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/walbridge/walbridge/internal/sleep"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
)

// Topic is a topic that has stored records, or that a pin shows to be selected for the backup.
type Topic struct {
	Name string
	ID   TopicID
	// IsDeleted reports whether a broker has seen the topic's deletion.
	IsDeleted bool
	// IsExpired reports whether that was a retention period ago, so that GC is deleting the topic's records, or the topic was erased.
	IsExpired bool
	// Logs has the log of each partition, indexed by partition number.
	Logs []Log
	// Settings are the topic's last ones, and EarlierSettings those of one retention period ago. Either may be nil.
	Settings, EarlierSettings *framev1.TopicSettings
	Groups                    Groups
	// Expiry is the time from which GC may delete the records of a deleted topic. It is zero if no daemon is counting that time.
	Expiry time.Time
}

// looksIncomplete reports whether the topic should be complete, and is not.
func (t Topic) looksIncomplete() bool {
	return !t.IsExpired && slices.ContainsFunc(t.Logs, func(l Log) bool { return !l.isIneligible && !l.isWhole() })
}

// IsDeselected reports whether no leader selects the topic any more.
func (t Topic) IsDeselected() bool {
	return !slices.ContainsFunc(t.Logs, func(l Log) bool { return !l.isDeselected })
}

// IsIneligible reports whether a leader selects the topic, but cannot back it up.
func (t Topic) IsIneligible() bool {
	return slices.ContainsFunc(t.Logs, func(l Log) bool { return l.isIneligible })
}

// update replaces the incomplete logs with those of a later read. A complete log stays, because its later pin may count records
// that are still being uploaded.
func (t *Topic) update(later Topic) {
	for i := range min(len(t.Logs), len(later.Logs)) {
		if t.Logs[i].isWhole() {
			later.Logs[i] = t.Logs[i]
		}
	}
	*t = later
}

// rereadDelays are the waits before ReadTopics reads the buckets again. Their sum exceeds the 11 seconds that a busy broker
// takes to store the pin of a new partition.
var rereadDelays = []time.Duration{time.Second, 3 * time.Second, 8 * time.Second}

// LiveAge is the age of a window or a pin up to which its writer may still be running.
const LiveAge = time.Hour

// ReadTopics is like Read, and returns the topics in no order. retention is the daemons' setting of that name.
//
// A listing is no snapshot. While brokers upload, it can miss a section that precedes one that it finds, or find a partition
// before its first pin. So if a topic looks incomplete, ReadTopics reads the pins and the open windows again.
func (c *Catalog) ReadTopics(ctx context.Context, retention time.Duration) ([]Topic, error) {
	byID, err := c.readTopics(ctx, retention)
	if err != nil {
		return nil, err
	}
	topics := slices.Collect(maps.Values(byID))
	for _, delay := range rereadDelays {
		if !c.WasLiveAt(time.Now()) || !slices.ContainsFunc(topics, Topic.looksIncomplete) {
			break
		}
		if err := sleep.For(ctx, delay); err != nil {
			return nil, err
		}
		byID, err = c.readTopics(ctx, retention)
		if err != nil {
			return nil, err
		}
		for i, topic := range topics {
			later, isFound := byID[topic.ID]
			if isFound && topic.looksIncomplete() {
				topics[i].update(later)
			}
		}
	}
	return topics, nil
}

// readTopics reads the pins and then the windows.
func (c *Catalog) readTopics(ctx context.Context, retention time.Duration) (map[TopicID]Topic, error) {
	pins, err := readPinsForVerdicts(ctx, c.store, c.cluster, retention)
	if err != nil {
		return nil, err
	}
	c.Pins, c.earlierPins = &pins.Latest, pins.earlier
	c.erased, err = readErasures(ctx, c.store, c.cluster, c.Pins)
	if err != nil {
		return nil, err
	}
	for broker := range c.Pins.sets {
		c.recordActivity(c.Pins.ReportedAt(broker))
	}
	isTooNew := func(pin *framev1.Pin) bool {
		return c.isTooNew(Partition{Topic: pin.GetTopic(), ID: pin.GetPartition()}, pin.GetLeaderEpoch())
	}
	if err := c.Pins.rewind(ctx, c.store, isTooNew); err != nil {
		return nil, err
	}
	if err := c.readWindows(ctx); err != nil {
		return nil, err
	}
	return c.topics(retention), nil
}

// maxPartitions bounds the memory that a wrong partition count can take. No real topic comes close to it.
const maxPartitions = 200_000

// isExpired reports whether a deleted topic's records need not be in the buckets any more.
func (c *Catalog) isExpired(id TopicID) bool {
	return c.earlierPins.IsDeleted(id) || c.erased.topics[id]
}

// topics returns the topics that c.filter accepts.
func (c *Catalog) topics(retention time.Duration) map[TopicID]Topic {
	names := map[TopicID]string{}
	partitionCounts := map[TopicID]int32{}
	for key, pin := range c.Pins.latest {
		p := c.Pins.SourceOf(PartitionOfPin(pin))
		partitionCounts[p.TopicID] = max(partitionCounts[p.TopicID], pin.GetPartitionCount(), p.ID+1)
		if IsSelected(pin) && !c.isExpired(key.topic) && !c.isExpired(p.TopicID) && c.filter(p) {
			names[p.TopicID] = p.Topic
		}
	}
	for p := range c.partitions {
		if !p.TopicID.IsCopy() {
			partitionCounts[p.TopicID] = max(partitionCounts[p.TopicID], p.ID+1)
			names[p.TopicID] = p.Topic
		}
	}

	topics := map[TopicID]Topic{}
	coordinators, deletionTimes := c.Pins.coordinators(), c.Pins.deletionTimes(time.Now())
	for id, name := range names {
		topic := Topic{Name: name, ID: id, IsDeleted: c.Pins.IsDeleted(id), IsExpired: c.isExpired(id)}
		topic.Settings, topic.EarlierSettings = c.Pins.Of(id, 0).GetSettings(), c.earlierPins.Of(id, 0).GetSettings()
		topic.Groups = coordinators.groupsOf(id, topic.Settings)
		if deletedAt, isCounting := deletionTimes[id]; isCounting {
			topic.Expiry = deletedAt.Add(retention)
		}
		for partition := range min(partitionCounts[id], maxPartitions) {
			topic.Logs = append(topic.Logs, c.Log(Partition{Topic: name, ID: partition, TopicID: id}))
		}
		topics[id] = topic
	}
	return topics
}

// UnselectedTopics returns the names of the existing topics that the pins show, but that no leader selects. It omits Kafka's own topics.
func (c *Catalog) UnselectedTopics() map[TopicID]string {
	names := map[TopicID]string{}
	for key, pin := range c.Pins.latest {
		if !strings.HasPrefix(pin.GetTopic(), "__") && !c.Pins.IsDeleted(key.topic) {
			names[key.topic] = pin.GetTopic()
		}
	}
	for key, pin := range c.Pins.latest {
		if IsSelected(pin) { // That includes the pins of copies.
			delete(names, key.topic)
		}
	}
	return names
}

// deletionTimes returns when each topic was deleted, by the count of the live brokers' sequence numbers. That count omits the time for
// which a daemon was stopped, as GC does.
func (p *Pins) deletionTimes(now time.Time) map[TopicID]time.Time {
	times := map[TopicID]time.Time{}
	for broker, set := range p.sets {
		if now.Sub(p.ReportedAt(broker)) > LiveAge {
			continue
		}
		for _, deleted := range set.GetDeletedTopics() {
			age := time.Duration(p.listing.sequences[broker][0]-deleted.GetSequence()) * time.Second
			id, deletedAt := TopicID(deleted.GetTopicId()), p.ReportedAt(broker).Add(-age)
			if earliest, isKnown := times[id]; !isKnown || deletedAt.Before(earliest) {
				times[id] = deletedAt
			}
		}
	}
	return times
}
