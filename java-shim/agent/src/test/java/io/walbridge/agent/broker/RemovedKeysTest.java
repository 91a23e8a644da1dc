// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.common.config.ConfigException;
import org.junit.jupiter.api.Test;

import java.util.Map;

class RemovedKeysTest {
    @Test
    void namesEveryRemovedKeyWithItsValue() {
        Map<String, String> properties = Map.of("walbridge.relay.enable", "true", "walbridge.topics.include", "orders.*");
        String message = assertThrows(ConfigException.class, () -> RemovedKeys.RELAY.check(properties)).getMessage();
        assertTrue(message.contains("walbridge.relay.enable was removed, and is set to \"true\""), message);
        assertTrue(message.contains("walbridge.topics.include was removed, and is set to \"orders.*\""), message);
    }
}
