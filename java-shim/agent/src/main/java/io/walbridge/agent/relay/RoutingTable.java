// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.worker.Backoff;
import io.walbridge.proto.v1.FollowerState;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.LongSupplier;
import java.util.function.Supplier;
import java.util.stream.Collectors;

/** The follower's routing state: the relayed topics of each leader, and cooldowns. Thread-safe. */
final class RoutingTable {
    /** Limits the detail in a FollowerState, which is part of every request. */
    private static final int MAX_DETAIL = 300;
    private static final Leader UNKNOWN = new Leader(Map.of(), 0);

    private static final Logger LOG = LoggerFactory.getLogger(RoutingTable.class);

    private final LongSupplier nanoClock;
    private final Supplier<String> storageFailure;
    private final Runnable onChange;
    private final Map<Integer, Leader> leaders = new ConcurrentHashMap<>();
    private final Map<Integer, Cooldown> cooldowns = new ConcurrentHashMap<>();
    private volatile Backoff backoff = RelayConfig.cooldown(Map.of());
    private volatile boolean enabled;

    /** The partitions of a relayed topic that are fetched directly. See the fields of RelayedTopic. */
    record Exceptions(Set<Integer> direct, Set<Integer> lagging) {
        Exceptions(RelayedTopic topic) {
            this(Set.copyOf(topic.getDirectPartitionsList()), Set.copyOf(topic.getLaggingPartitionsList()));
        }
    }

    private record Leader(Map<String, Exceptions> topics, long version) {}

    /**
     * @param storageFailure returns why the storage manager cannot serve fetches, or null
     * @param onChange called after each change, except the end of a cooldown; must not block
     */
    RoutingTable(Supplier<String> storageFailure, Runnable onChange, LongSupplier nanoClock) {
        this.storageFailure = storageFailure;
        this.nanoClock = nanoClock;
        this.onChange = onChange;
    }

    boolean isEnabled() {
        return enabled;
    }

    void setEnabled(boolean enable) {
        enabled = enable;
        onChange.run();
    }

    /** Sets the length of future cooldowns. An active cooldown is not affected. */
    void setCooldown(Backoff cooldown) {
        backoff = cooldown;
    }

    /** Applies the routes in a leader's response. */
    void update(int leader, Routes routes, long version) {
        if (version != version(leader)) {
            leaders.put(leader, new Leader(routes.getTopicsList().stream()
                    .collect(Collectors.toMap(RelayedTopic::getName, Exceptions::new)), version));
            onChange.run();
        }
    }

    long version(int leader) {
        return leaders.getOrDefault(leader, UNKNOWN).version;
    }

    /** Starts a cooldown for the leader, unless one is active. */
    synchronized void fallBack(int leader, String reason, String cause) {
        Cooldown next = Cooldown.after(cooldowns.get(leader), backoff, reason, cause, nanoClock.getAsLong());
        if (cooldowns.put(leader, next) != next) {
            LOG.warn("Falling back to direct fetches from broker {} for {} s: {}", leader, next.seconds(), cause);
            onChange.run();
        }
    }

    /** Returns why all fetches from the leader are direct although the relay is enabled, or the default instance. */
    FollowerState state(int leader) {
        String failure = storageFailure.get();
        if (failure != null) {
            return state(Reasons.NO_DAEMON, failure);
        }
        Cooldown cooldown = cooldowns.get(leader);
        return cooldown != null && cooldown.isActive(nanoClock.getAsLong())
                ? state(cooldown.reason(), cooldown.describe()) : FollowerState.getDefaultInstance();
    }

    private static FollowerState state(String reason, String detail) {
        return FollowerState.newBuilder().setReason(reason)
                .setDetail(detail.substring(0, Math.min(detail.length(), MAX_DETAIL))).build();
    }

    /** Returns the topics to fetch from the leader through the relay. */
    Map<String, Exceptions> relayedTopics(int leader) {
        boolean isAvailable = enabled && state(leader).getReason().isEmpty();
        return isAvailable ? leaders.getOrDefault(leader, UNKNOWN).topics : Map.of();
    }
}
