package relay

import (
	"encoding/base64"
	"sync"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
)

// maxTopics bounds the per-topic counters. Further topics are aggregated under the zero id.
const maxTopics = 10_000

// topicStats counts fetched record bytes by topic id. Fetch responses do not contain topic names.
type topicStats struct {
	mu   sync.Mutex
	byID map[[16]byte]*topicCounters
}

type topicCounters struct{ fetched, stored uint64 }

// addFetched counts all records of a response.
func (t *topicStats) addFetched(response []kafkaproto.Partition) {
	t.update(response, func(c *topicCounters, bytes uint64) { c.fetched += bytes })
}

// addStored counts the subset that was sent through object storage.
func (t *topicStats) addStored(partitions []kafkaproto.Partition) {
	t.update(partitions, func(c *topicCounters, bytes uint64) { c.stored += bytes })
}

func (t *topicStats) update(partitions []kafkaproto.Partition, add func(c *topicCounters, bytes uint64)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := 0; i < len(partitions); {
		id, bytes := partitions[i].TopicID, 0
		for ; i < len(partitions) && partitions[i].TopicID == id; i++ { // Partitions are grouped by topic.
			bytes += partitions[i].To - partitions[i].From
		}
		add(t.get(id), uint64(bytes))
	}
}

// get returns a topic's counters, creating them if needed. The caller holds mu.
func (t *topicStats) get(id [16]byte) *topicCounters {
	if t.byID == nil {
		t.byID = map[[16]byte]*topicCounters{}
	}
	if t.byID[id] == nil && len(t.byID) >= maxTopics {
		id = [16]byte{}
	}
	if t.byID[id] == nil {
		t.byID[id] = &topicCounters{}
	}
	return t.byID[id]
}

// Topics returns the bytes that followers fetched from each topic, in unspecified order.
func (r *Relay) Topics() (all []*walbridgev1.RelayTopic) {
	t := &r.stats.topics
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, n := range t.byID {
		topic := &walbridgev1.RelayTopic{StoredBytes: n.stored, InlineBytes: n.fetched - n.stored}
		if id != [16]byte{} {
			topic.TopicId = base64.RawURLEncoding.EncodeToString(id[:])
		}
		all = append(all, topic)
	}
	return all
}
