// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Range;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;

import java.util.Map;
import java.util.Objects;

/** The pool and queue sizes of KIP-1176. The relay and the backup each have an {@link UploadEngine} of these sizes. */
public final class PoolConfig extends AbstractConfig {
    public static final String THREADS = "remote.wal.log.manager.thread.pool.size";
    public static final String COMBINER_THREADS = "remote.wal.log.manager.combiner.thread.pool.size";
    public static final String COMBINER_QUEUE = "remote.wal.log.manager.combiner.queue.size";

    /** The default for the relay. Each of its combiners waits for one bucket write. */
    private static final int RELAY_COMBINERS = 32;
    /**
     * The default for the backup. During an outage, the requests of its combiners take a quarter of the daemon's default
     * memory limit, which the relay shares.
     */
    private static final int BACKUP_COMBINERS = 8;

    public static final ConfigDef DEFINITION = new ConfigDef()
            .define(THREADS, Type.INT, 2, Range.between(1, 64), Importance.MEDIUM,
                    "The number of threads that read the logs of partitions with a backlog (RLMWalTask).")
            .define(COMBINER_THREADS, Type.INT, null, new OptionalRange(1, 256), Importance.MEDIUM,
                    "The number of upload threads (RLMWalCombinerTask), which limits the requests in flight: 1 to 256. "
                            + "By default the relay has " + RELAY_COMBINERS + ", and the backup "
                            + BACKUP_COMBINERS + ".")
            .define(COMBINER_QUEUE, Type.INT, 10_000, Range.atLeast(1), Importance.LOW,
                    "The maximum number of sections queued for upload.");

    /** Like {@link Range#between}, but accepts a property that is not set. */
    private record OptionalRange(int min, int max) implements ConfigDef.Validator {
        @Override
        public void ensureValid(String name, Object value) {
            if (value != null) {
                Range.between(min, max).ensureValid(name, value);
            }
        }
    }

    /**
     * @param broker the broker's properties
     * @throws ConfigException if a value is invalid
     */
    public PoolConfig(Map<String, ?> broker) {
        super(DEFINITION, broker, false);
    }

    public int readers() {
        return getInt(THREADS);
    }

    public int relayCombiners() {
        return Objects.requireNonNullElse(getInt(COMBINER_THREADS), RELAY_COMBINERS);
    }

    public int backupCombiners() {
        return Objects.requireNonNullElse(getInt(COMBINER_THREADS), BACKUP_COMBINERS);
    }

    public int queuedSections() {
        return getInt(COMBINER_QUEUE);
    }
}
