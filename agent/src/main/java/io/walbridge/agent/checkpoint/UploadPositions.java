// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.TopicPartition;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * The positions of the uploads that this process has stopped, kept so that later uploads can resume. The position of a
 * recreated topic replaces that of its predecessor. Thread-safe.
 */
public final class UploadPositions {
    /** Bounds the memory. An evicted position only causes a duplicate upload. */
    static final int MAX_POSITIONS = 100_000;

    private final Map<TopicPartition, UploadPosition> positions = new LinkedHashMap<>() {
        private static final long serialVersionUID = 1L;

        @Override
        protected boolean removeEldestEntry(Map.Entry<TopicPartition, UploadPosition> eldest) {
            return size() > MAX_POSITIONS;
        }
    };

    public synchronized void put(UploadPosition position) {
        positions.remove(position.id().topicPartition()); // This makes the new entry the last to be evicted.
        positions.put(position.id().topicPartition(), position);
    }

    public synchronized void remove(TopicIdPartition id) {
        positions.remove(id.topicPartition());
    }

    /** Returns the partition's position, or null if it has none with this topic id. */
    public synchronized UploadPosition get(TopicIdPartition id) {
        UploadPosition position = positions.get(id.topicPartition());
        return position != null && position.id().equals(id) ? position : null;
    }

    /** Returns all positions, the oldest first. */
    public synchronized List<UploadPosition> all() {
        return List.copyOf(positions.values());
    }
}
