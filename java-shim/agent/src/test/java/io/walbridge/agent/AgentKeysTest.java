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
            remote.log.wal.storage.system.enable  | off       | true or false
            remote.log.wal.storage.system.enabled | false     | remote.log.wal.storage.system.enable,
            remote.wal.storage.enable             | false     | is a topic configuration
            walbridge.subnets                     | ::1/8=a   | has host bits set
            walbridge.racks                       | a/1       | is not RACK=ZONE
            walbridge.selector.enable             | on        | true or false
            walbridge.relay.cooldown.ms           | 0         | at least 1
            walbridge.relay.topics                | a,*-pii   | regular expression
            walbridge.backup.topics               | a(b       | regular expression
            rwsm.config.target                    | host:9000 | unix://
            rwsm.config.daemon.user               | nobody    | Unknown configuration
            walbridge.backup.sync.topics          | a(b       | regular expression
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
            remote.log.wal.storage.system.enable | ${env:RELAY}
            remote.wal.log.manager.thread.pool.size | 4
            walbridge.relay.topics               | [a,b.*]
            log.retention.ms                     | left to Kafka
            """)
    void accepts(String key, String value) {
        AgentKeys.ALL.check(key, value);
    }
}
