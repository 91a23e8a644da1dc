// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.common.config.ConfigException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.util.List;
import java.util.Map;

class BackupConfigTest {
    @Test
    void isOffByDefault() {
        assertFalse(new BackupConfig(Map.of("node.id", "1")).enabled());
    }

    @Test
    void theRelaysSwitchDoesNotEnableIt() {
        assertFalse(new BackupConfig(Map.of("remote.log.wal.storage.system.enable", "true")).enabled());
    }

    @Test
    void readsItsOwnKeysAndThoseOfTheStorageManager() {
        BackupConfig config = new BackupConfig(Map.of(
                "walbridge.backup.topics", "orders, log-.*",
                "remote.log.wal.storage.system.enable", "ignored by the backup",
                "walbridge.relay.topics", "ignored(",
                "rwsm.config.target", "unix:///run/w.sock",
                "log.dirs", "/var/lib/kafka"));
        assertTrue(config.enabled());
        assertEquals(List.of("orders", "log-.*"), config.topicPatterns());
        assertTrue(config.selection().matches("log-web"));
        assertEquals(Map.of("target", "unix:///run/w.sock"), config.storage().storageManagerConfig());
        assertTrue(config.storage().usesDaemon());
    }

    @Test
    void supportsACustomPrefix() {
        BackupConfig config = new BackupConfig(Map.of(
                "remote.log.wal.storage.manager.impl.prefix", "walbridge.backup.mine.",
                "walbridge.backup.mine.target", "x"));
        assertEquals(Map.of("target", "x"), config.storage().storageManagerConfig());
    }

    @ParameterizedTest
    @CsvSource({
        "walbridge.backup.topics, a(b",
        "remote.log.wal.storage.manager.class.name, ''",
        "remote.wal.log.manager.thread.pool.size, 0",
        "remote.wal.log.manager.combiner.thread.pool.size, many",
        "remote.wal.log.manager.combiner.thread.pool.size, 0",
        "remote.wal.log.manager.combiner.queue.size, 0",
        "walbridge.backup.buffer.bytes, 1",
    })
    void rejectsInvalidValues(String key, String value) {
        Exception error = assertThrows(ConfigException.class, () -> new BackupConfig(Map.of(key, value)));
        assertTrue(error.getMessage().contains(key), error.getMessage());
    }
}
