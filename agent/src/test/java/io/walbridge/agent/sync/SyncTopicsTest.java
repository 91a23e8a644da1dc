// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.sync;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.backup.BackupConfig;
import org.junit.jupiter.api.Test;

import java.util.Map;
import java.util.Optional;

class SyncTopicsTest {
    /** Stands for Kafka's ConfigurationsImage, whose only content is the dynamic value. */
    private Optional<String> image = Optional.empty();
    private final SyncTopics topics = new SyncTopics(() -> image, each -> (String) ((Optional<?>) each).orElse(null));

    @Test
    void theMetadataCountsBeforeKafkaHasAppliedIt() {
        topics.configure(Map.of());
        assertFalse(topics.contains("orders"));
        image = Optional.of("orders");
        assertTrue(topics.contains("orders"));
        topics.configure(Map.of(BackupConfig.SYNC_TOPICS, "orders"));
        image = Optional.of("");
        assertFalse(topics.contains("orders"));
    }

    @Test
    void theAppliedValueCountsIfTheMetadataHasNoValidOne() {
        topics.configure(Map.of(BackupConfig.SYNC_TOPICS, "orders"));
        assertTrue(topics.contains("orders"));
        image = Optional.of("${env:TOPICS}");
        assertTrue(topics.contains("orders"));
        topics.configure(Map.of(BackupConfig.SYNC_TOPICS, "a(b"));
        assertTrue(topics.contains("orders"), "an invalid value must not drop the promise");
        topics.configure(Map.of());
        assertTrue(topics.isEmpty());
    }

    @Test
    void internalTopicsAreNeverSelected() {
        topics.configure(Map.of(BackupConfig.SYNC_TOPICS, ".*"));
        assertFalse(topics.contains("__consumer_offsets"));
    }
}
