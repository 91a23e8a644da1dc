// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import org.apache.kafka.common.config.ConfigException;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;

/**
 * The broker properties that a feature no longer reads. They can still be set after an upgrade, also as dynamic values in
 * the cluster metadata. Ignoring such a property would silently change what is relayed, backed up or acknowledged, so the
 * feature does not run until the operator has deleted it. Immutable.
 */
public final class RemovedKeys {
    private static final String EXCLUDE = "walbridge.topics.exclude";
    private static final String EXCLUDE_REMEDY = "make sure that " + TopicRules.TOPICS + " and walbridge.backup.topics "
            + "do not match the excluded topics";

    /** The former names of the property that selects the topics with durable acks. */
    public static final RemovedKeys DURABLE_ACKS = new RemovedKeys(Map.of(
            "remote.log.wal.topics", renamedTo("walbridge.backup.topics"),
            "walbridge.upload.topics", renamedTo("walbridge.backup.topics") + ", set walbridge.backup.enable=true, "
                    + "set remote.log.wal.storage.system.enable=false unless you want the relay"));

    /** The properties that stop the backup. They include those of durable acks. */
    public static final RemovedKeys BACKUP = new RemovedKeys(backupRemedies());

    /** The properties that stop the relay. */
    public static final RemovedKeys RELAY = new RemovedKeys(Map.of(
            "walbridge.relay.enable", renamedTo("remote.log.wal.storage.system.enable"),
            "walbridge.relay.auto.routing.enable",
            "select the topics to relay with " + TopicRules.TOPICS + " or " + TopicRules.TOPIC_KEY + "=true",
            "walbridge.topics.include", renamedTo(TopicRules.TOPICS),
            EXCLUDE, EXCLUDE_REMEDY));

    /** What the operator must do before deleting a property, by the name of the property. */
    private final Map<String, String> remedies;

    private RemovedKeys(Map<String, String> remedies) {
        this.remedies = new TreeMap<>(remedies);
    }

    private static String renamedTo(String key) {
        return "set " + key + " to the same value";
    }

    private static Map<String, String> backupRemedies() {
        Map<String, String> remedies = new HashMap<>(DURABLE_ACKS.remedies);
        remedies.put(EXCLUDE, EXCLUDE_REMEDY);
        for (String suffix : List.of("max.request.bytes", "buffer.bytes", "max.backlog.bytes", "linger.ms",
                "shutdown.timeout.ms")) {
            remedies.put("walbridge.upload." + suffix, renamedTo("walbridge.backup." + suffix));
        }
        return remedies;
    }

    /** Returns the keys. A feature must listen to them, so that it starts when the last one is deleted. */
    public Set<String> names() {
        return Set.copyOf(remedies.keySet());
    }

    /**
     * Checks that none of the removed properties is set.
     *
     * @throws ConfigException that names each removed property with its replacement. It also has the value, because
     *     Kafka's tools hide the values of keys that Kafka does not define.
     */
    public void check(Map<String, ?> properties) {
        List<String> problems = new ArrayList<>();
        remedies.forEach((key, remedy) -> {
            if (properties.containsKey(key)) {
                problems.add(key + " was removed, and is set to \"" + properties.get(key) + "\": " + remedy
                        + ", and then delete " + key);
            }
        });
        if (!problems.isEmpty()) {
            throw new ConfigException(String.join("; ", problems));
        }
    }
}
