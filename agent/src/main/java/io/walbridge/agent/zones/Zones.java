// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.zones;

import io.walbridge.agent.broker.DynamicSettings;
import io.walbridge.agent.broker.ListSyntax;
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
import java.util.function.Consumer;

/** The broker properties that place clients in zones and enable the replica selector. All are dynamic. Thread-safe. */
public final class Zones extends DynamicSettings {
    public static final String SUBNETS = "walbridge.subnets";
    public static final String RACKS = "walbridge.racks";
    public static final String SELECTOR = "walbridge.selector.enable";

    private static final String RACKS_FORM = "a list of RACK=ZONE, such as zone-a/rack1=zone-a,zone-a/rack2=zone-a";

    public static final ConfigDef DEFINITION = new ConfigDef()
            .define(SUBNETS, Type.LIST, List.of(), (name, value) -> parseSubnets(value), Importance.HIGH,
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
    /** The zone of each rack that is smaller than a zone. It is a HashMap because {@link #ofRack} also looks up null. */
    private volatile Map<String, String> rackZones = new HashMap<>();
    private volatile boolean isSelectorEnabled;
    private volatile boolean wasSelectorEnabled;

    public Zones() {
        super(DEFINITION.names());
    }

    /** Returns the zone of a broker's or client's rack. A rack that is not listed in {@value #RACKS} is its own zone, even null. */
    public String ofRack(String rack) {
        return rackZones.getOrDefault(rack, rack);
    }

    /** Translates a map from broker id to rack into a new map from broker id to zone. */
    public Map<Integer, String> ofRacks(Map<Integer, String> racks) {
        Map<Integer, String> zones = new HashMap<>(racks);
        zones.replaceAll((brokerId, rack) -> ofRack(rack));
        return zones;
    }

    /** Returns the zone of a client's address, or null if it is unknown. */
    public String ofAddress(InetAddress address) {
        return subnets.zoneOf(address);
    }

    /** Whether at least one subnet is in the zone. */
    public boolean hasSubnet(String zone) {
        return subnets.hasZone(zone);
    }

    public boolean isSelectorEnabled() {
        return isSelectorEnabled;
    }

    /**
     * Whether the selector has been enabled at any time since the broker started. Consumers that it redirected can still be
     * reading from this broker after it has been disabled.
     */
    public boolean wasSelectorEnabled() {
        return wasSelectorEnabled;
    }

    /** Applies each property separately, so that an invalid value does not affect the other properties. */
    @Override
    protected void apply(Map<String, ?> properties) {
        applyIfValid(properties, SUBNETS, value -> subnets = parseSubnets(value));
        applyIfValid(properties, RACKS, value -> rackZones = parseRacks(value));
        applyIfValid(properties, SELECTOR, value -> isSelectorEnabled = (Boolean) value);
        if (isSelectorEnabled) {
            wasSelectorEnabled = true;
        }
    }

    /** Passes the parsed value of one property, or its default, to the setter. An invalid value is logged instead. */
    private static void applyIfValid(Map<String, ?> properties, String key, Consumer<Object> setter) {
        Object value = properties.get(key);
        Map<String, Object> onlyThisKey = value == null ? Map.of() : Map.of(key, value);
        try {
            Map<String, Object> parsed = DEFINITION.parse(onlyThisKey);
            setter.accept(parsed.get(key));
        } catch (ConfigException e) {
            LOG.error("Ignoring invalid zone configuration: {}", e.getMessage());
        }
    }

    private static Subnets parseSubnets(Object list) {
        List<String> entries = ListSyntax.parse(list);
        try {
            return new Subnets(entries);
        } catch (IllegalArgumentException e) {
            throw new ConfigException(SUBNETS, String.join(",", entries), e.getMessage() + "; expected " + Subnets.FORM);
        }
    }

    private static Map<String, String> parseRacks(Object list) {
        Map<String, String> zones = new HashMap<>();
        for (String entry : ListSyntax.parse(list)) {
            String[] parts = entry.split("=", -1);
            if (parts.length != 2 || parts[0].isBlank() || parts[1].isBlank()) {
                throw new ConfigException(RACKS, list, "\"" + entry + "\" is not RACK=ZONE; expected " + RACKS_FORM);
            }
            String rack = parts[0].trim();
            String zone = parts[1].trim();
            if (zones.containsKey(rack)) {
                throw new ConfigException(RACKS, list, parts[0] + " is listed twice");
            }
            zones.put(rack, zone);
        }
        return zones;
    }
}
