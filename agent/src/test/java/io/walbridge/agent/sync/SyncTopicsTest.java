// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.sync;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.backup.BackupConfig;
import org.junit.jupiter.api.Test;

import java.util.Map;
import java.util.Objects;

class SyncTopicsTest {
    /** Stands for Kafka's ConfigurationsImage: the dynamic values by broker ID. The empty ID is the default of all brokers. */
    private Map<String, String> image = Map.of("2", "orders");
    private final SyncTopics topics = new SyncTopics(1, () -> Objects.requireNonNull(image),
            (each, broker) -> (String) ((Map<?, ?>) each).get(broker));

    @Test
    void theBrokersOwnValuePrecedesTheDefault() {
        image = Map.of("", "clicks", "1", "orders");
        assertTrue(topics.contains("orders"));
        assertFalse(topics.contains("clicks"));
    }

    @Test
    void theMetadataCountsBeforeKafkaHasAppliedIt() {
        topics.configure(Map.of());
        assertFalse(topics.contains("orders"));
        image = Map.of("", "orders");
        assertTrue(topics.contains("orders"));
        topics.configure(Map.of(BackupConfig.SYNC_TOPICS, "orders"));
        image = Map.of("", "");
        assertFalse(topics.contains("orders"));
    }

    @Test
    void theAppliedValueCountsIfTheMetadataHasNoValidOne() {
        topics.configure(Map.of(BackupConfig.SYNC_TOPICS, "orders"));
        assertTrue(topics.contains("orders"));
        image = Map.of("", "${env:TOPICS}");
        assertTrue(topics.contains("orders"));
        topics.configure(Map.of(BackupConfig.SYNC_TOPICS, "a(b"));
        assertTrue(topics.contains("orders"), "an invalid value must not drop the promise");
        topics.configure(Map.of());
        assertTrue(topics.isEmpty());
    }

    /** An exception would freeze the high watermarks of all topics. */
    @Test
    void theAppliedValueCountsIfTheMetadataIsUnreadable() {
        topics.configure(Map.of());
        image = null;
        assertFalse(topics.contains("orders"));

        image = Map.of();
        topics.configure(Map.of(BackupConfig.SYNC_TOPICS, "orders"));
        image = null;
        assertTrue(topics.contains("orders"));
        assertFalse(topics.contains("clicks"));

        image = Map.of("", "clicks");
        assertTrue(topics.contains("clicks"));
    }

    /** The applied value may still lack the topic, whose records would then be committed without the backup. */
    @Test
    void aFullHeapDeselectsNoTopic() {
        SyncTopics withFullHeap = new SyncTopics(1, () -> image, (each, broker) -> {
            throw new OutOfMemoryError("injected");
        });
        assertThrows(OutOfMemoryError.class, () -> withFullHeap.contains("orders"));
    }

    @Test
    void internalTopicsAreNeverSelected() {
        topics.configure(Map.of(BackupConfig.SYNC_TOPICS, ".*"));
        assertFalse(topics.contains("__consumer_offsets"));
        assertTrue(topics.contains("__debezium-heartbeat.shop"));
    }
}
