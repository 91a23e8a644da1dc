// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.relay.Storage.Failure;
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

/**
 * The follower's routing state. For each leader, it has the topics that the leader relays, and the latest {@link Cooldown}. A topic
 * is fetched through the relay only while the relay is enabled, the storage manager is available, and no cooldown is active.
 * Thread-safe.
 */
final class RoutingTable {
    /** Limits the length of the detail in a FollowerState, which is part of every tagged Fetch request. */
    private static final int MAX_DETAIL_CHARS = 300;
    private static final ReceivedRoutes NO_ROUTES = new ReceivedRoutes(Map.of(), 0);

    private static final Logger LOG = LoggerFactory.getLogger(RoutingTable.class);

    private final Supplier<Failure> storageFailure;
    private final Runnable onChange;
    private final LongSupplier nanoClock;
    private final Map<Integer, ReceivedRoutes> routesByLeader = new ConcurrentHashMap<>();
    /** The latest cooldown of each leader. It is kept after it has ended, because the next cooldown's length depends on it. */
    private final Map<Integer, Cooldown> cooldownsByLeader = new ConcurrentHashMap<>();
    private volatile Backoff cooldownBackoff = RelayConfig.cooldown(Map.of());
    private volatile boolean isEnabled;

    /**
     * The partitions of a relayed topic that are fetched directly nevertheless.
     *
     * @param changingLeader the partitions that the leader expects to lose
     * @param lagging the partitions on which this follower has not caught up
     */
    record DirectPartitions(Set<Integer> changingLeader, Set<Integer> lagging) {
        DirectPartitions(RelayedTopic topic) {
            this(Set.copyOf(topic.getDirectPartitionsList()), Set.copyOf(topic.getLaggingPartitionsList()));
        }
    }

    /**
     * The routes that one leader has sent.
     *
     * @param topics the relayed topics, by name
     */
    private record ReceivedRoutes(Map<String, DirectPartitions> topics, long version) {}

    /**
     * @param storageFailure returns why the storage manager cannot serve fetches, or null
     * @param onChange called after each change, except the end of a cooldown; must not block
     */
    RoutingTable(Supplier<Failure> storageFailure, Runnable onChange, LongSupplier nanoClock) {
        this.storageFailure = storageFailure;
        this.onChange = onChange;
        this.nanoClock = nanoClock;
    }

    boolean isEnabled() {
        return isEnabled;
    }

    void setEnabled(boolean enable) {
        isEnabled = enable;
        onChange.run();
    }

    /** Sets the lengths of future cooldowns. An active cooldown is not affected. */
    void setCooldown(Backoff backoff) {
        cooldownBackoff = backoff;
    }

    /** Applies the routes in a leader's response, unless their version is already known. */
    void update(int leader, Routes routes, long version) {
        if (version == routesVersion(leader)) {
            return;
        }
        Map<String, DirectPartitions> topics = routes.getTopicsList().stream()
                .collect(Collectors.toMap(RelayedTopic::getName, DirectPartitions::new));
        routesByLeader.put(leader, new ReceivedRoutes(topics, version));
        onChange.run();
    }

    /** Returns the version of the routes that the leader has last sent, or 0 if there are none. */
    long routesVersion(int leader) {
        return routesByLeader.getOrDefault(leader, NO_ROUTES).version;
    }

    /**
     * Starts a cooldown for the leader, unless a cooldown is active.
     *
     * @param reason one of the {@link Reasons}
     * @param cause describes the failure to the operator
     */
    synchronized void fallBack(int leader, String reason, String cause) {
        Cooldown previous = cooldownsByLeader.get(leader);
        Cooldown cooldown = Cooldown.after(previous, cooldownBackoff, reason, cause, nanoClock.getAsLong());
        if (cooldown == previous) {
            return;
        }
        cooldownsByLeader.put(leader, cooldown);
        LOG.warn("Falling back to direct fetches from broker {} for {} s: {}", leader, cooldown.formatSeconds(), cause);
        onChange.run();
    }

    /** Returns why all fetches from the leader are direct although the relay is enabled. The state is empty if they are not. */
    FollowerState state(int leader) {
        Failure failure = storageFailure.get();
        if (failure != null) {
            return fallbackState(failure.reason(), failure.detail());
        }
        Cooldown cooldown = cooldownsByLeader.get(leader);
        if (cooldown != null && cooldown.isActive(nanoClock.getAsLong())) {
            return fallbackState(cooldown.reason(), cooldown.describe());
        }
        return FollowerState.getDefaultInstance();
    }

    private static FollowerState fallbackState(String reason, String detail) {
        int detailChars = Math.min(detail.length(), MAX_DETAIL_CHARS);
        return FollowerState.newBuilder().setReason(reason).setDetail(detail.substring(0, detailChars)).build();
    }

    /** Returns the topics to fetch from the leader through the relay, by name. There are none during a fallback. */
    Map<String, DirectPartitions> relayedTopics(int leader) {
        boolean canRelay = isEnabled && state(leader).getReason().isEmpty();
        if (!canRelay) {
            return Map.of();
        }
        return routesByLeader.getOrDefault(leader, NO_ROUTES).topics;
    }
}
