// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.Reconfigurable;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.apache.kafka.common.config.ConfigException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.net.InetAddress;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;

/** The broker properties that place clients in zones and enable the replica selector. Both are dynamic. Thread-safe. */
public final class Zones implements Reconfigurable {
    public static final String SUBNETS = "walbridge.subnets";
    public static final String SELECTOR = "walbridge.selector.enable";

    public static final ConfigDef DEFINITION = new ConfigDef()
            .define(SUBNETS, Type.LIST, List.of(), (name, value) -> parse(value), Importance.HIGH,
                    "The zones of producers, and of consumers that do not set `client.rack`: " + Subnets.FORM
                            + ". A zone is named like its brokers' `broker.rack`. The longest prefix wins.")
            .define(SELECTOR, Type.BOOLEAN, false, Importance.HIGH,
                    "Whether consumers are redirected to a replica in their own zone. It overrides `replica.selector.class`.");

    private static final Logger LOG = LoggerFactory.getLogger(Zones.class);

    private volatile Subnets subnets = new Subnets(List.of());
    private volatile boolean isSelectorEnabled;
    private boolean reconfigured;

    private static Subnets parse(Object list) {
        List<String> entries = ((List<?>) list).stream().map(Object::toString).toList();
        try {
            return new Subnets(entries);
        } catch (IllegalArgumentException e) {
            throw new ConfigException(SUBNETS, String.join(",", entries), e.getMessage() + "; expected " + Subnets.FORM);
        }
    }

    /** Returns the zone of an address, or null. */
    public String of(InetAddress address) {
        return subnets.rack(address);
    }

    /** Whether a subnet is in this zone. */
    public boolean hasSubnet(String zone) {
        return subnets.hasRack(zone);
    }

    public boolean isSelectorEnabled() {
        return isSelectorEnabled;
    }

    /** Applies the initial configuration, unless a dynamic update has already arrived. */
    public synchronized void configureInitial(Map<String, ?> properties) {
        if (!reconfigured) {
            apply(properties);
        }
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public Set<String> reconfigurableConfigs() {
        return DEFINITION.names();
    }

    /** Accepts everything, because a rejection would also discard Kafka's own changes in the same update. */
    @Override
    public void validateReconfiguration(Map<String, ?> configs) {}

    @Override
    public synchronized void reconfigure(Map<String, ?> configs) {
        reconfigured = true;
        apply(configs);
    }

    private void apply(Map<String, ?> properties) {
        apply(properties, SUBNETS, value -> subnets = parse(value));
        apply(properties, SELECTOR, value -> isSelectorEnabled = (Boolean) value);
    }

    private static void apply(Map<String, ?> properties, String key, Consumer<Object> change) {
        Object value = properties.get(key);
        try {
            change.accept(DEFINITION.parse(value == null ? Map.of() : Map.of(key, value)).get(key));
        } catch (ConfigException e) {
            LOG.error("Ignoring invalid zone configuration: {}", e.getMessage());
        }
    }
}
