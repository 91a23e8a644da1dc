// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.cluster;

import java.util.Map;

/** The names of the settings that several packages use. */
public final class Settings {
    public static final String RELAY_ENABLE = "remote.log.wal.storage.system.enable";
    public static final String RELAY_TOPICS = "walbridge.relay.topics";
    public static final String PIPELINING = "walbridge.produce.pipelining.enable";
    public static final String COOLDOWN_MAX_MS = "walbridge.relay.cooldown.max.ms";
    public static final String TOPIC_RELAY_ENABLE = "remote.wal.storage.enable";

    public static final String SYNC_TOPICS = "walbridge.backup.sync.topics";
    public static final String SELECTOR_ENABLE = "walbridge.selector.enable";
    public static final String FETCH_WAIT_MS = "replica.fetch.wait.max.ms";
    public static final String FETCH_MIN_BYTES = "replica.fetch.min.bytes";
    public static final String FETCH_RESPONSE_BYTES = "replica.fetch.response.max.bytes";
    public static final String MAX_LAG_MS = "replica.lag.time.max.ms";
    public static final String FETCHERS = "num.replica.fetchers";
    public static final String LEADER_THROTTLED_REPLICAS = "leader.replication.throttled.replicas";
    public static final String FOLLOWER_THROTTLED_REPLICAS = "follower.replication.throttled.replicas";
    public static final String CLEANER_BACKOFF_MS = "log.cleaner.backoff.ms";
    public static final String SESSION_TIMEOUT_MS = "broker.session.timeout.ms";
    public static final String HEARTBEAT_INTERVAL_MS = "broker.heartbeat.interval.ms";

    /** Kafka's defaults. A plan without them has shorter timeouts, so that its failovers take less time. */
    public static final Map<String, String> DEFAULT_TIMEOUTS =
            Map.of(SESSION_TIMEOUT_MS, "9000", HEARTBEAT_INTERVAL_MS, "2000", MAX_LAG_MS, "30000");

    /** The value of {@link #COOLDOWN_MAX_MS}, unless a plan sets it. The default of a minute would make every recovery that long. */
    public static final long SHORT_COOLDOWN_MS = 2000;

    private Settings() {}
}
