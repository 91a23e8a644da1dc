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
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;

/** The broker properties that place clients in zones and enable the replica selector. All are dynamic. Thread-safe. */
public final class Zones implements Reconfigurable {
    public static final String SUBNETS = "walbridge.subnets";
    public static final String RACKS = "walbridge.racks";
    public static final String SELECTOR = "walbridge.selector.enable";

    private static final String RACKS_FORM = "a list of RACK=ZONE, such as zone-a/rack1=zone-a,zone-a/rack2=zone-a";

    public static final ConfigDef DEFINITION = new ConfigDef()
            .define(SUBNETS, Type.LIST, List.of(), (name, value) -> parse(value), Importance.HIGH,
                    "The zones of producers, and of consumers that do not set `client.rack`: " + Subnets.FORM
                            + ". A zone is named like its brokers' `broker.rack`. The longest prefix wins. "
                            + "The zone `unknown` marks the addresses of load balancers and NAT gateways.")
            .define(RACKS, Type.LIST, List.of(), (name, value) -> parseRacks(value), Importance.MEDIUM,
                    "The zones of racks that are smaller than a zone: " + RACKS_FORM + ". It applies to `broker.rack` and "
                            + "`client.rack`. A rack that is not listed is a zone.")
            .define(SELECTOR, Type.BOOLEAN, false, Importance.HIGH,
                    "Whether consumers are redirected to a replica in their own zone. For the selected topics and clients, it "
                            + "overrides `replica.selector.class`.");

    private static final Logger LOG = LoggerFactory.getLogger(Zones.class);

    private volatile Subnets subnets = new Subnets(List.of());
    private volatile Map<String, String> rackZones = new HashMap<>();
    private volatile boolean isSelectorEnabled;
    private volatile boolean wasSelectorEnabled;
    private boolean reconfigured;

    private static Subnets parse(Object list) {
        List<String> entries = ((List<?>) list).stream().map(Object::toString).toList();
        try {
            return new Subnets(entries);
        } catch (IllegalArgumentException e) {
            throw new ConfigException(SUBNETS, String.join(",", entries), e.getMessage() + "; expected " + Subnets.FORM);
        }
    }

    private static Map<String, String> parseRacks(Object list) {
        Map<String, String> zones = new HashMap<>();
        for (Object entry : (List<?>) list) {
            String[] parts = entry.toString().split("=", -1);
            if (parts.length != 2 || parts[0].isBlank() || parts[1].isBlank()) {
                throw new ConfigException(RACKS, list, "\"" + entry + "\" is not RACK=ZONE; expected " + RACKS_FORM);
            }
            if (zones.put(parts[0].trim(), parts[1].trim()) != null) {
                throw new ConfigException(RACKS, list, parts[0] + " is listed twice");
            }
        }
        return zones;
    }

    /** Returns the zone of a broker's or client's rack. That is the rack itself, which may be null, unless it is listed. */
    public String ofRack(String rack) {
        return rackZones.getOrDefault(rack, rack);
    }

    /** Returns the zone of each broker, given its rack. */
    public Map<Integer, String> ofRacks(Map<Integer, String> racks) {
        Map<Integer, String> zones = new HashMap<>(racks);
        zones.replaceAll((id, rack) -> ofRack(rack));
        return zones;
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

    /** Whether the selector has been enabled at any time since the broker started. */
    boolean wasSelectorEnabled() {
        return wasSelectorEnabled;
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
        apply(properties, RACKS, value -> rackZones = parseRacks(value));
        apply(properties, SELECTOR, value -> isSelectorEnabled = (Boolean) value);
        if (isSelectorEnabled) {
            wasSelectorEnabled = true;
        }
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
