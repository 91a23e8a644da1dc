// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import static org.apache.kafka.common.config.ConfigDef.Importance.LOW;
import static org.apache.kafka.common.config.ConfigDef.Type.INT;
import static org.apache.kafka.common.config.ConfigDef.Type.STRING;
import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.proto.v1.ConnectionLimits;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.junit.jupiter.api.Test;

import java.util.Map;

class ConnectionLimitsViewTest {
    private static final ConfigDef BROKER = new ConfigDef().define("max.connections", INT, 1000, LOW, "")
            .define("max.connections.per.ip", INT, 16, LOW, "").define("num.replica.fetchers", INT, 8, LOW, "")
            .define("max.connections.per.ip.overrides", STRING, "", LOW, "");

    @Test
    void theLowerOfTheBrokerAndListenerLimitApplies() {
        ConnectionLimitsView view = new ConnectionLimitsView("INTERNAL");
        Map.of(50, 50, 2000, 1000).forEach((ofListener, total) -> assertEquals(
                ConnectionLimits.newBuilder().setPerIp(16).setTotal(total).setReplicaFetchers(8).build(),
                view.get(new AbstractConfig(BROKER, Map.of("listener.name.internal.max.connections", ofListener,
                        "listener.name.external.max.connections", 1), false))));
    }

    @Test
    void overridesAreResolved() {
        assertEquals(Map.of("10.0.0.1", 48, "0:0:0:0:0:0:0:1", 5, "fd00:0:0:0:0:0:0:2", 0),
                ConnectionLimitsView.resolve("10.0.0.1:48 , ::1:5,[fd00::2]: 0"));
        assertEquals(Map.of(), ConnectionLimitsView.resolve(""));
    }
}
