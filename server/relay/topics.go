package relay

import (
	"encoding/base64"
	"sync"

	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/batchstore"
)

// maxTopics bounds the per-topic counters. Further topics are aggregated under the zero id.
const maxTopics = 10_000

// topicStats counts fetched record bytes by topic id. Fetch responses do not contain topic names.
type topicStats struct {
	mu   sync.Mutex
	byID map[[16]byte]*topicCounters
}

type topicCounters struct{ fetched, stored uint64 }

// add counts the records of a response.
func (t *topicStats) add(partitions []batchstore.Served) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range partitions {
		c := t.get(p.TopicID)
		c.fetched, c.stored = c.fetched+uint64(p.Bytes), c.stored+uint64(p.Stored)
	}
}

// moveInline reverts the stored bytes of a response that add has counted, and returns their sum.
func (t *topicStats) moveInline(partitions []batchstore.Served) (stored int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range partitions {
		t.get(p.TopicID).stored -= uint64(p.Stored)
		stored += p.Stored
	}
	return stored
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
	names := map[string]string{}
	for _, t := range r.router.table.Load().report.GetTopics() {
		names[string(t.GetTopicId())] = t.GetName()
	}
	t := &r.stats.topics
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, n := range t.byID {
		topic := &walbridgev1.RelayTopic{StoredBytes: n.stored, InlineBytes: n.fetched - n.stored}
		if id != [16]byte{} {
			topic.TopicId, topic.Name = base64.RawURLEncoding.EncodeToString(id[:]), names[string(id[:])]
		}
		all = append(all, topic)
	}
	return all
}
