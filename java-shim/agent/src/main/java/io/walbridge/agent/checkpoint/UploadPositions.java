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
public final class UploadPositions {
    static final int MAX = 100_000;

    private final Map<TopicPartition, UploadPosition> positions = new LinkedHashMap<>() {
        private static final long serialVersionUID = 1L;

        @Override
        protected boolean removeEldestEntry(Map.Entry<TopicPartition, UploadPosition> eldest) {
            return size() > MAX;
        }
    };

    public synchronized void put(UploadPosition position) {
        positions.remove(position.id().topicPartition());
        positions.put(position.id().topicPartition(), position);
    }

    public synchronized void remove(TopicIdPartition id) {
        positions.remove(id.topicPartition());
    }

    /** Returns null if there is no position with this topic id. */
    public synchronized UploadPosition get(TopicIdPartition id) {
        UploadPosition position = positions.get(id.topicPartition());
        return position != null && position.id().equals(id) ? position : null;
    }

    /** Oldest first. */
    public synchronized List<UploadPosition> all() {
        return List.copyOf(positions.values());
    }
}
