// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Set;

class AgentTest {
    @ParameterizedTest
    @CsvSource({
        "4.4.0, node.id=1, '', true",
        "4.4.0, remote.log.wal.storage.system.enable=false, '', true",
        "4.4.0, process.roles=controller, '', false",
        "4.4.0, node.id=1, ' --override a=b --override process.roles=controller', false",
        "9.9.0, walbridge.backup.sync.topics=t, '', false",
        "9.9.0, walbridge.untested.kafka.enable=true, '', true",
        "9.9.0, walbridge.untested.kafka.enable=true, ' --override=walbridge.untested.kafka.enable=false', false",
        "9.9.0, walbridge.untested.kafka.enable=${env:A}, '', true",
    })
    void weavesOnlyFeaturesThatCanBeEnabled(String version, String line, String overrides, boolean want, @TempDir Path dir)
            throws IOException {
        Path file = Files.writeString(dir.resolve("my server.properties"), line);
        Set<Feature> features = AgentLifecycle.selectFeatures("kafka.Kafka " + file + overrides, version);
        assertEquals(want, features.contains(Feature.RELAY));
        assertEquals(want, features.contains(Feature.SELECTOR));
        assertEquals(features.contains(Feature.BACKUP), features.contains(Feature.SYNC_BACKUP));
        assertEquals(!(line + overrides).contains("controller"), features.contains(Feature.ACCOUNTING));
    }
}
