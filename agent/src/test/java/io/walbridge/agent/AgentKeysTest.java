// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class AgentKeysTest {
    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            remote.log.wal.storage.system.enable  | off       | true or false
            remote.log.wal.storage.system.enabled | false     | remote.log.wal.storage.system.enable,
            remote.wal.storage.enable             | false     | is a topic configuration
            walbridge.subnets                     | ::1/8=a   | has host bits set
            walbridge.racks                       | a/1       | is not RACK=ZONE
            walbridge.selector.enable             | on        | true or false
            walbridge.relay.cooldown.max.ms       | 1         | server.properties
            walbridge.racks                       | a=${f:k}  | config provider
            walbridge.relay.topics                | a,*-pii   | regular expression
            walbridge.backup.topics               | a(b       | regular expression
            walbridge.backup.sync.topics          | a(b       | regular expression
            rwsm.config.target                    | unix:///a | server.properties
            rwsm.config.daemon.user               | nobody    | server.properties
            remote.log.wal.storage.manager.class.path | /a    | server.properties
            walbridge.daemon.command              | sh        | server.properties
            walbridge.untested.kafka.enable       | true      | server.properties
            """)
    void rejects(String key, String value, String reason) {
        var error = assertThrows(InvalidConfigurationException.class, () -> AgentKeys.ALL.check(key, value));
        assertTrue(error.getMessage().contains(key) && error.getMessage().contains(reason), error.getMessage());
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            remote.log.wal.storage.system.enable | FALSE
            walbridge.relay.topics               | [a,b.*]
            log.retention.ms                     | left to Kafka
            """)
    void accepts(String key, String value) {
        AgentKeys.ALL.check(key, value);
    }

    /** The pattern is also invalid, so another error would show that it was compiled. */
    @ParameterizedTest
    @ValueSource(strings = {"relay.topics", "backup.topics", "selector.topics", "selector.exclude.topics", "selector.clients",
        "selector.exclude.clients"})
    void rejectsALongPatternBeforeCompilingIt(String key) {
        String pattern = "a".repeat(32_000) + "(";
        var error = assertThrows(InvalidConfigurationException.class, () -> AgentKeys.ALL.check("walbridge." + key, pattern));
        assertTrue(error.getMessage().contains("at most 1000 characters"), error.getMessage());
    }
}
