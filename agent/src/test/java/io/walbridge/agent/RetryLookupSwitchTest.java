// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.backup.BackupConfig;
import io.walbridge.agent.pipelining.ProducePipelining;
import io.walbridge.agent.relay.RelayConfig;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.util.HashMap;
import java.util.Map;

class RetryLookupSwitchTest {
    @ParameterizedTest
    @CsvSource(useHeadersInDisplayName = true, textBlock = """
            pipelining, relay, sync topics, expected
                      ,      ,            , false
            true      ,      ,            , false
                      , true ,            , true
                      ,      , orders     , true
                      , false,            , true
                      ,      , ''         , true
                      , maybe,            , true
            false     , true , orders     , true
            """)
    void needsASettingOfAFeatureThatPipelinesWhateverItsValue(String pipelining, String relay, String syncTopics, boolean expected) {
        Map<String, String> properties = new HashMap<>();
        properties.put(ProducePipelining.ENABLE, pipelining);
        properties.put(RelayConfig.ENABLE, relay);
        properties.put(BackupConfig.SYNC_TOPICS, syncTopics);
        properties.put(BackupConfig.TOPICS, ".*");
        assertEquals(expected, RetryLookupSwitch.needsLookup(properties));
    }
}
