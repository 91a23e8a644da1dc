// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.apache.kafka.common.network.ClientInformation;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class ClientLibrariesTest {
    @ParameterizedTest
    @CsvSource(textBlock = """
            apache-kafka-java,          2.4.0,                  true
            unknown,                    unknown,                false
            kgo,                        1.22.3,                 false
            librdkafka,                 1.9.2,                  false
            librdkafka,                 v2.6.0,                 false
            librdkafka,                 2.6.1,                  true
            librdkafka,                 2.10.0,                 true
            confluent-kafka-python,     2.3.0-rdkafka-2.3.0,    false
            confluent-kafka-python,     2.16.0-rdkafka-2.16.0,  true
            confluent-kafka-dotnet,     2.5.3,                  false
            confluent-kafka-javascript, 1.0.0-librdkafka-2.6.1, true
            """)
    void recognizesLibrariesThatGetStuck(String name, String version, boolean canLeave) {
        assertEquals(canLeave, ClientLibraries.canLeaveFollower(new ClientInformation(name, version)));
    }
}
