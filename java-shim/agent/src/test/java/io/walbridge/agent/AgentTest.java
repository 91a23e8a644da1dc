// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;

class AgentTest {
    @ParameterizedTest
    @CsvSource({
        "walbridge.durable.acks.enable=true, '', true",
        "walbridge.durable.acks.enable=yes, '', true",
        "walbridge.durable.acks.enable = False, '', false",
        "'#walbridge.durable.acks.enable=true', '', false",
        "node.id=1, ' --override a=b --override walbridge.durable.acks.enable=true', true",
        "walbridge.durable.acks.enable=true, ' --override=walbridge.durable.acks.enable=false', false",
        "walbridge.durable.acks.enable=true, ' --override process.roles=controller', false",
        "walbridge.durable.acks.enable=true, ' --override process.roles=broker,controller', true",
    })
    void findsDurableAcksOnTheCommandLine(String line, String overrides, boolean want, @TempDir Path dir)
            throws IOException {
        Path file = Files.writeString(dir.resolve("my server.properties"), line);
        assertEquals(want, Agent.hasDurableAcks("kafka.Kafka " + file + overrides));
    }
}
