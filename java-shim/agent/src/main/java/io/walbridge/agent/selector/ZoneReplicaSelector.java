// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.replica.ClientMetadata;
import org.apache.kafka.common.replica.PartitionView;
import org.apache.kafka.common.replica.ReplicaSelector;
import org.apache.kafka.common.replica.ReplicaView;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.function.BooleanSupplier;

/**
 * Has consumers read from a replica in their own zone, for the broker's {@code replica.selector.class}. A consumer's
 * zone is its {@code client.rack} or, if it sets none, the rack of its address's subnet. Kafka offers only replicas that
 * are in sync and have the offset that the consumer wants.
 */
public final class ZoneReplicaSelector implements ReplicaSelector {
    static final String SUBNETS = "walbridge.selector.subnets";

    public static final ConfigDef DEFINITION = new ConfigDef().define(SUBNETS, Type.LIST, List.of(), Importance.HIGH,
            "The racks of consumers that do not set client.rack: " + Subnets.FORM + ". The longest prefix wins.");

    /**
     * A replica may lag by 30 s and still be in sync. One that lags by more than this is not chosen, so consumers stop
     * trying a dead broker long before its session ends.
     */
    static final long MOST_LAG_MS = 2_000;

    private final BooleanSupplier sending;
    private Subnets subnets = new Subnets(List.of());

    /** For Kafka. */
    public ZoneReplicaSelector() {
        this(ZoneReplicaSelector::oneTenthOfTheTime);
    }

    /** @param sending whether consumers are sent to other replicas now */
    ZoneReplicaSelector(BooleanSupplier sending) {
        this.sending = sending;
    }

    /** @throws ConfigException if the subnets are invalid: the broker logs it and does not start */
    @Override
    public void configure(Map<String, ?> broker) {
        List<String> entries = new AbstractConfig(DEFINITION, broker, false).getList(SUBNETS);
        try {
            subnets = new Subnets(entries);
        } catch (IllegalArgumentException e) {
            throw new ConfigException(SUBNETS, String.join(",", entries),
                    e.getMessage() + "; expected " + Subnets.FORM);
        }
    }

    @Override
    public Optional<ReplicaView> select(TopicPartition partition, ClientMetadata client, PartitionView view) {
        Optional<ReplicaView> leader = Optional.of(view.leader());
        String rack = rack(client);
        if (rack == null || rack.equals(view.leader().endpoint().rack()) || !sending.getAsBoolean()) {
            return leader;
        }
        Optional<ReplicaView> near = view.replicas().stream()
                .filter(replica -> rack.equals(replica.endpoint().rack()))
                .filter(replica -> replica.timeSinceLastCaughtUpMs() <= MOST_LAG_MS)
                .max(ReplicaView.comparator());
        return near.isPresent() && !isForShareGroup() ? near : leader;
    }

    /** The client's rack; null if it is unknown. */
    private String rack(ClientMetadata client) {
        String rack = client.rackId();
        return rack == null || rack.isEmpty() ? subnets.rack(client.clientAddress()) : rack;
    }

    /**
     * A consumer that is sent to another replica gets no records with that answer. Some clients ignore it, and some
     * come back because that replica's broker has just died. The leader serves both nine tenths of the time, in slices
     * of 100 ms. Others leave after a second or so and stay away for minutes.
     */
    private static boolean oneTenthOfTheTime() {
        return new SplittableRandom(System.currentTimeMillis() / 100).nextInt(10) == 0;
    }

    /**
     * Share groups read from leaders only. Kafka asks for a replica all the same, and reads nothing if it gets another
     * one. Only the callers show that it is a share group's fetch.
     */
    private static boolean isForShareGroup() {
        return StackWalker.getInstance().walk(callers -> callers
                .anyMatch(caller -> caller.getClassName().contains(".server.share.")));
    }
}
