// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

import java.util.List;

class ClusterViewTest {
    @Test
    void findsTheBoundAddress() {
        assertEquals("10.0.0.2 9093", bound("EXT_INTERNAL://10.0.0.1:9092, internal://10.0.0.2:9093"));
        assertEquals("0:0:0:0:0:0:0:1 9093", bound(List.of("INTERNAL://[::1]:9093", "CLIENTS://:9092")));
        for (String wildcard : List.of("", "0.0.0.0", "[::]")) {
            assertEquals(" 9093", bound(List.of("CLIENTS://:9092", "INTERNAL://" + wildcard + ":9093")));
        }
    }

    private static String bound(Object listeners) {
        var request = ClusterView.boundAddress(listeners, "INTERNAL");
        return request.getListenerIp() + " " + request.getListenerPort();
    }
}
