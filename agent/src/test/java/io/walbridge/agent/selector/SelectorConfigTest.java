// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

import java.util.Map;

class SelectorConfigTest {
    private final SelectorConfig config = new SelectorConfig();

    @Test
    void selectsEverythingByDefault() {
        config.configureInitial(Map.of());
        assertTrue(config.selectsTopic("orders"));
        assertTrue(config.values().clients().accepts(""));
        assertTrue(config.isWatermarkEnabled());
    }

    @Test
    void exclusionsOverrideInclusions() {
        config.reconfigure(Map.of(SelectorConfig.TOPICS, "[logs-.*,orders]", SelectorConfig.EXCLUDED_TOPICS, "logs-audit",
                SelectorConfig.EXCLUDED_CLIENTS, "billing-.*"));
        assertTrue(config.selectsTopic("logs-web"));
        assertTrue(config.selectsTopic("orders"));
        assertFalse(config.selectsTopic("orders-eu"));
        assertFalse(config.selectsTopic("logs-audit"));
        assertTrue(config.values().clients().accepts("search"));
        assertFalse(config.values().clients().accepts("billing-1"));
    }

    @Test
    void anEmptyListSelectsNothing() {
        config.reconfigure(Map.of(SelectorConfig.CLIENTS, ""));
        assertFalse(config.values().clients().accepts("search"));
    }

    @Test
    void anInvalidExclusionNeverSelectsMore() {
        config.configureInitial(Map.of(SelectorConfig.EXCLUDED_TOPICS, "("));
        assertFalse(config.selectsTopic("orders"));
        config.reconfigure(Map.of(SelectorConfig.EXCLUDED_TOPICS, "orders"));
        config.reconfigure(Map.of(SelectorConfig.EXCLUDED_TOPICS, "("));
        assertFalse(config.selectsTopic("orders"));
        assertTrue(config.selectsTopic("logs"));
    }

    @Test
    void theInitialConfigurationDoesNotOverwriteAnUpdate() {
        config.reconfigure(Map.of(SelectorConfig.WATERMARK, "false"));
        config.configureInitial(Map.of());
        assertFalse(config.isWatermarkEnabled());
    }
}
