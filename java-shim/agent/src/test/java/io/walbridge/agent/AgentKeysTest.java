// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class AgentKeysTest {
    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            walbridge.relay.enable          | off       | true or false
            walbridge.relay.enabled         | false     | walbridge.relay.enable,
            remote.wal.storage.enable       | false     | Unknown configuration
            walbridge.subnets               | ::1/8=a   | has host bits set
            walbridge.selector.enable       | on        | true or false
            walbridge.relay.cooldown.ms     | 0         | at least 1
            walbridge.topics.exclude        | a,*-pii   | regular expression
            walbridge.upload.topics         | a(b       | regular expression
            rwsm.config.target              | host:9000 | unix://
            rwsm.config.daemon.user         | nobody    | Unknown configuration
            walbridge.durable.acks.enable   | true      | server.properties
            walbridge.daemon.command        | sh        | server.properties
            walbridge.untested.kafka.enable | true      | server.properties
            """)
    void rejects(String key, String value, String reason) {
        var error = assertThrows(InvalidConfigurationException.class, () -> AgentKeys.ALL.check(key, value));
        assertTrue(error.getMessage().contains(key) && error.getMessage().contains(reason), error.getMessage());
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            walbridge.relay.enable   | FALSE
            walbridge.relay.enable   | ${env:RELAY}
            walbridge.topics.include | [a,b.*]
            log.retention.ms         | left to Kafka
            """)
    void accepts(String key, String value) {
        AgentKeys.ALL.check(key, value);
    }
}
