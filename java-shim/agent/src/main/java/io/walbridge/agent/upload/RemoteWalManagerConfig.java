// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.broker.TopicRules;
import io.walbridge.agent.durable.AckEvents;
import io.walbridge.shim.GrpcRemoteWalStorageManager;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import io.walbridge.shim.RelayClient;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Range;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;

import java.util.List;
import java.util.Map;

/** The upload's broker properties: those of KIP-1176, and Walbridge's own. */
public final class RemoteWalManagerConfig extends AbstractConfig {
    public static final String ENABLE = "remote.log.wal.storage.system.enable";
    static final String CLASS_NAME = "remote.log.wal.storage.manager.class.name";
    static final String CLASS_PATH = "remote.log.wal.storage.manager.class.path";
    static final String IMPL_PREFIX = "remote.log.wal.storage.manager.impl.prefix";
    public static final String DEFAULT_IMPL_PREFIX = "rwsm.config.";
    static final String TOPICS = AckEvents.TOPICS;
    static final String THREADS = "remote.wal.log.manager.thread.pool.size";
    static final String COMBINER_THREADS = "remote.wal.log.manager.combiner.thread.pool.size";
    static final String COMBINER_QUEUE = "remote.wal.log.manager.combiner.queue.size";
    static final String COMBINER_MAX_BYTES = "walbridge.upload.max.request.bytes";
    static final String BUFFER_BYTES = "walbridge.upload.buffer.bytes";
    static final String MAX_BACKLOG_BYTES = "walbridge.upload.max.backlog.bytes";
    static final String LINGER_MS = "walbridge.upload.linger.ms";
    static final String SHUTDOWN_TIMEOUT_MS = "walbridge.upload.shutdown.timeout.ms";

    /** The size of one read of a log. */
    static final int READ_BYTES = 1 << 20;

    public static final ConfigDef DEFINITION = new ConfigDef()
            .define(ENABLE, Type.BOOLEAN, false, Importance.HIGH,
                    "Whether this broker uploads active log segments to the WAL.")
            .define(TOPICS, Type.LIST, List.of(), Importance.HIGH,
                    "The topics to upload: regular expressions that match whole names. Internal and compacted topics "
                            + "are ineligible.")
            .define(TopicRules.EXCLUDE, Type.LIST, List.of(), Importance.MEDIUM,
                    "Topics that are not uploaded unless they set `" + TopicRules.TOPIC_KEY
                            + "=true` or have durable acks: regular expressions that match whole names.")
            .define(AckEvents.ENABLE, Type.BOOLEAN, false, Importance.MEDIUM,
                    "Experimental. Whether `acks=all` on uploaded RF=1 partitions waits until the records are durable "
                            + "in a quorum of buckets.")
            .define(AckEvents.ACCEPT_LOSS, Type.LIST, List.of(), Importance.LOW,
                    "The partitions with durable acks that may recover without committed records, as "
                            + "`<topic>-<partition>:<topic ID>:<leader epoch>`. `walbridge status` prints the entry.")
            .define(CLASS_NAME, Type.STRING, "io.walbridge.shim.GrpcRemoteWalStorageManager",
                    new ConfigDef.NonEmptyString(), Importance.MEDIUM, "The RemoteWalStorageManager implementation. "
                            + "The relay reads this and the storage manager's other properties only at startup. "
                            + "Durable acks require the default, because no other can recover logs.")
            .define(CLASS_PATH, Type.STRING, "", Importance.MEDIUM,
                    "The class path of the storage manager: jars, directories and wildcards, as for `java -cp`. Leave "
                            + "it empty if the class is in the agent's jar or on the broker's class path.")
            .define(IMPL_PREFIX, Type.STRING, DEFAULT_IMPL_PREFIX, new ConfigDef.NonEmptyString(), Importance.MEDIUM,
                    "Properties with this prefix are passed to the storage manager, with the prefix removed.")
            .define(THREADS, Type.INT, 2, Range.between(1, 64), Importance.MEDIUM,
                    "The number of threads that read logs (RLMWalTask).")
            .define(COMBINER_THREADS, Type.INT, 8, Range.between(1, 256), Importance.MEDIUM,
                    "The number of upload threads (RLMWalCombinerTask), which limits the requests in flight.")
            .define(COMBINER_QUEUE, Type.INT, 10_000, Range.atLeast(1), Importance.LOW,
                    "The maximum number of sections queued for upload.")
            .define(COMBINER_MAX_BYTES, Type.INT, 4 * 1024 * 1024, Range.atLeast(1), Importance.MEDIUM,
                    "The maximum size of an upload request. A larger section is uploaded on its own.")
            .define(BUFFER_BYTES, Type.LONG, 64L * 1024 * 1024, Range.atLeast(4L * READ_BYTES),
                    Importance.MEDIUM, "The memory for records that were read from the logs but are not yet uploaded. "
                            + "Reading pauses when it is full.")
            .define(MAX_BACKLOG_BYTES, Type.LONG, 1024L * 1024 * 1024, Range.atLeast(0), Importance.MEDIUM,
                    "The maximum upload backlog, applied separately to the total of all replicated partitions and to "
                            + "the total of those with durable acks. Above it, the replicated partitions with the "
                            + "largest backlog skip to their log end, leaving a gap in the WAL; partitions with "
                            + "durable acks reject `acks=all` requests with NOT_ENOUGH_REPLICAS.")
            .define(LINGER_MS, Type.LONG, 10L, Range.between(1, 1_000), Importance.MEDIUM,
                    "How long to collect appends into one upload request. It counts towards the daemon's "
                            + "`combine.linger`. An append does not linger if the upload is idle.")
            .define(SHUTDOWN_TIMEOUT_MS, Type.LONG, 3_000L, Range.between(0, 60_000), Importance.LOW,
                    "How long broker shutdown waits for the upload to catch up, before it gives up leadership and "
                            + "again before it closes the logs. It does not wait while upload requests are failing.");

    private static final List<String> NAMESPACES =
            List.of("remote.log.wal.", "remote.wal.log.manager.", "walbridge.upload.", "walbridge.durable.");

    private final TopicSelection selection;

    /** @throws ConfigException if a value is invalid, or a key with one of the upload's prefixes is unknown */
    RemoteWalManagerConfig(Map<String, ?> broker) {
        super(DEFINITION, broker, false);
        String prefix = getString(IMPL_PREFIX);
        for (String key : broker.keySet()) {
            if (NAMESPACES.stream().anyMatch(key::startsWith) && !key.startsWith(prefix)
                    && !DEFINITION.names().contains(key)) {
                throw new ConfigException("Unknown configuration " + key);
            }
        }
        // The include patterns apply only to the relay, so an invalid one must not stop the upload.
        selection = new TopicSelection(TopicRules.patterns(broker, TOPICS),
                new TopicRules(Map.of(TopicRules.EXCLUDE, excludedTopics())));
    }

    boolean enabled() {
        return getBoolean(ENABLE);
    }

    TopicSelection selection() {
        return selection;
    }

    List<String> excludedTopics() {
        return getList(TopicRules.EXCLUDE);
    }

    /** The unparsed topic patterns. */
    List<String> topicPatterns() {
        return getList(TOPICS);
    }

    /** Whether the storage manager is the built-in one. */
    boolean usesDaemon() {
        return getString(CLASS_NAME).equals(GrpcRemoteWalStorageManager.class.getName());
    }

    Map<String, Object> storageManagerConfig() {
        Map<String, Object> properties = originalsWithPrefix(getString(IMPL_PREFIX));
        Object daemonUser = originals().get(RelayClient.DAEMON_USER);
        if (usesDaemon() && daemonUser != null) {
            properties.put(GrpcRemoteWalStorageManagerConfig.DAEMON_USER, daemonUser);
        }
        return properties;
    }
}
