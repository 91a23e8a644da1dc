// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.proto.v1.ConnectionLimits;
import org.apache.kafka.common.config.AbstractConfig;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/** Extracts the limits that apply to the daemon's connections to the broker (ADR 28). Not thread-safe. */
final class ConnectionLimitsView {
    private static final String MAX_CONNECTIONS = "max.connections";

    private final String listenerPrefix;
    private AbstractConfig config;
    private ConnectionLimits limits;
    private String overrides = "";
    private CompletableFuture<Map<String, Integer>> resolving = CompletableFuture.completedFuture(Map.of());
    private Map<String, Integer> resolved = Map.of();

    /** @param listener the name of the inter-broker listener */
    ConnectionLimitsView(String listener) {
        listenerPrefix = "listener.name." + listener.toLowerCase(Locale.ROOT) + ".";
    }

    /**
     * Returns the limits without blocking. Changed overrides take effect once their hosts are resolved.
     *
     * @param current the broker's immutable configuration, including dynamic changes
     */
    ConnectionLimits get(AbstractConfig current) {
        if (current != config) {
            config = current;
            int ofListener = (Integer) current.valuesWithPrefixOverride(listenerPrefix).get(MAX_CONNECTIONS);
            limits = ConnectionLimits.newBuilder().setPerIp(current.getInt("max.connections.per.ip"))
                    .setTotal(Math.min(current.getInt(MAX_CONNECTIONS), ofListener))
                    .setReplicaFetchers(current.getInt("num.replica.fetchers")).build();
            String list = current.getString("max.connections.per.ip.overrides");
            if (!list.equals(overrides)) {
                overrides = list;
                resolving = CompletableFuture.supplyAsync(() -> resolve(list));
            }
        }
        resolved = resolving.getNow(resolved);
        return limits.toBuilder().putAllPerIpOverrides(resolved).build();
    }

    /** Parses a list of host:limit, which the broker has validated, and resolves its hosts as ConnectionQuotas does. */
    static Map<String, Integer> resolve(String overrides) {
        Map<String, Integer> byAddress = new HashMap<>();
        for (String entry : overrides.split(",")) {
            int colon = entry.lastIndexOf(':');
            if (colon < 0) {
                continue;
            }
            try {
                byAddress.put(InetAddress.getByName(entry.substring(0, colon).trim()).getHostAddress(),
                        Integer.parseInt(entry.substring(colon + 1).trim()));
            } catch (UnknownHostException e) {
                continue; // The host falls under max.connections.per.ip.
            }
        }
        return byAddress;
    }
}
