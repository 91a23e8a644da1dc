// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.TopicPartition;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * The positions of stopped uploads, kept so that they can resume. A recreated topic replaces the positions of its
 * predecessor. Thread-safe.
 */
public final class StoredEnds {
    static final int MAX = 100_000;

    private final Map<TopicPartition, StoredEnd> ends = new LinkedHashMap<>() {
        private static final long serialVersionUID = 1L;

        @Override
        protected boolean removeEldestEntry(Map.Entry<TopicPartition, StoredEnd> eldest) {
            return size() > MAX;
        }
    };

    public synchronized void put(StoredEnd end) {
        ends.remove(end.id().topicPartition());
        ends.put(end.id().topicPartition(), end);
    }

    /** Returns null if there is no position with this topic id. */
    public synchronized StoredEnd get(TopicIdPartition id) {
        StoredEnd end = ends.get(id.topicPartition());
        return end != null && end.id().equals(id) ? end : null;
    }

    /** Oldest first. */
    public synchronized List<StoredEnd> all() {
        return List.copyOf(ends.values());
    }
}
