// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.worker.Backoff;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.SessionResponse;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.LongSupplier;
import java.util.stream.Collectors;

/** The follower's routing state: the reachable leaders, their relayed topics, and cooldowns. Thread-safe. */
final class RoutingTable {
    private static final Logger LOG = LoggerFactory.getLogger(RoutingTable.class);

    private final LongSupplier nanoClock;
    private final Runnable onChange;
    private final Map<Integer, Map<String, Set<Integer>>> routes = new ConcurrentHashMap<>();
    private final Map<Integer, Cooldown> cooldowns = new ConcurrentHashMap<>();
    private volatile Backoff backoff = RelayConfig.cooldown(Map.of());
    private volatile boolean enabled;
    private volatile Set<Integer> leaders = Set.of();
    private volatile String unreachableReason = "the daemon has not responded yet";

    /** @param onChange called after each change, except the end of a cooldown; must not block */
    RoutingTable(Runnable onChange, LongSupplier nanoClock) {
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

    /** Applies a message from the daemon, which lists all reachable leaders but only the routes that have changed. */
    void update(SessionResponse response) {
        Set<Integer> reachable = Set.copyOf(response.getLeadersList());
        unreachableReason = "the daemon has no healthy peer link to the leader";
        if (reachable.equals(leaders) && response.getRoutesCount() == 0) {
            return;
        }
        response.getRoutesMap().forEach((leader, changed) -> routes.put(leader, changed.getTopicsList().stream()
                .collect(Collectors.toMap(RelayedTopic::getName,
                        topic -> Set.copyOf(topic.getLaggingPartitionsList())))));
        routes.keySet().retainAll(reachable);
        leaders = reachable;
        response.getRoutesMap().forEach((leader, changed) -> {
            if (!changed.getFallback().isEmpty()) {
                fallBack(leader, changed.getFallback());
            }
        });
        onChange.run();
    }

    /** Marks all leaders as unreachable until the next {@link #update}. */
    void close(String reason) {
        unreachableReason = reason;
        if (!leaders.isEmpty()) {
            leaders = Set.of();
            onChange.run();
        }
    }

    /** Starts a cooldown for the leader, unless one is active. */
    synchronized void fallBack(int leader, String cause) {
        Cooldown next = Cooldown.after(cooldowns.get(leader), backoff, cause, nanoClock.getAsLong());
        if (cooldowns.put(leader, next) != next) {
            LOG.warn("Falling back to direct fetches from broker {} for {} s: {}", leader, next.seconds(), cause);
            onChange.run();
        }
    }

    /** Describes the active cooldowns, by leader. */
    Map<Integer, String> fallbacks() {
        Map<Integer, String> active = new HashMap<>();
        cooldowns.forEach((leader, cooldown) -> {
            if (cooldown.isActive(nanoClock.getAsLong())) {
                active.put(leader, cooldown.describe());
            }
        });
        return active;
    }

    /** Whether fetches from the leader may use the daemon. */
    boolean isOpen(int leader) {
        Cooldown cooldown = cooldowns.get(leader);
        return enabled && leaders.contains(leader) && (cooldown == null || !cooldown.isActive(nanoClock.getAsLong()));
    }

    /** Returns the leader's relayed topics, each with its lagging partitions. Empty unless the path is open. */
    Map<String, Set<Integer>> relayedTopics(int leader) {
        return isOpen(leader) ? routes.getOrDefault(leader, Map.of()) : Map.of();
    }

    /** Explains why no fetcher of the leader uses the daemon. */
    String directReason(int leader) {
        if (!enabled) {
            return RelayConfig.ENABLE + " is not true";
        }
        return isOpen(leader) ? "no partition is relayed" : fallbacks().getOrDefault(leader, unreachableReason);
    }
}
