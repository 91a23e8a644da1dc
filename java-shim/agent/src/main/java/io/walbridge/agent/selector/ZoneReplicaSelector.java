// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.replica.ClientMetadata;
import org.apache.kafka.common.replica.PartitionView;
import org.apache.kafka.common.replica.ReplicaSelector;
import org.apache.kafka.common.replica.ReplicaView;

import java.util.Optional;
import java.util.SplittableRandom;
import java.util.function.BooleanSupplier;

/**
 * A replica selector (KIP-392) that redirects consumers to a replica in their own AZ. A consumer's rack
 * is its {@code client.rack} or, if that is unset, the rack of its subnet. Kafka only offers in-sync replicas that have
 * the requested offset.
 */
final class ZoneReplicaSelector implements ReplicaSelector {
    /** Much stricter than the ISR's 30 s, so that consumers avoid a dead broker long before its session expires. */
    static final long MAX_LAG_MS = 2_000;

    private final BooleanSupplier shouldRedirect;
    private final Zones zones;

    /** @param shouldRedirect whether consumers are currently redirected to followers */
    ZoneReplicaSelector(Zones zones, BooleanSupplier shouldRedirect) {
        this.zones = zones;
        this.shouldRedirect = shouldRedirect;
    }

    @Override
    public Optional<ReplicaView> select(TopicPartition partition, ClientMetadata client, PartitionView view) {
        Optional<ReplicaView> leader = Optional.of(view.leader());
        String rack = rack(client);
        if (rack == null || rack.equals(zones.ofRack(view.leader().endpoint().rack())) || !shouldRedirect.getAsBoolean()) {
            return leader;
        }
        Optional<ReplicaView> local = view.replicas().stream()
                .filter(replica -> rack.equals(zones.ofRack(replica.endpoint().rack())))
                .filter(replica -> replica.timeSinceLastCaughtUpMs() <= MAX_LAG_MS)
                .max(ReplicaView.comparator());
        return local.isPresent() && !isForShareGroup() ? local : leader;
    }

    /** The client's rack; null if it is unknown. */
    private String rack(ClientMetadata client) {
        String rack = client.rackId();
        return rack == null || rack.isEmpty() ? zones.of(client.clientAddress()) : zones.ofRack(rack);
    }

    /**
     * A response with a preferred read replica has no records. Clients that ignore it, or whose replica has just died,
     * would starve, so only one in ten 100 ms slices redirects. Other clients move within about a second and keep the
     * replica for minutes.
     */
    static boolean isRedirectSlice() {
        return new SplittableRandom(System.currentTimeMillis() / 100).nextInt(10) == 0;
    }

    /**
     * Share groups only read from leaders, but Kafka still calls the selector and returns no records if it picks a
     * follower. Only the call stack identifies a share fetch.
     */
    private static boolean isForShareGroup() {
        return StackWalker.getInstance().walk(callers -> callers
                .anyMatch(caller -> caller.getClassName().contains(".server.share.")));
    }
}
