// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.hook.StockKafka;
import io.walbridge.agent.hook.Stubs;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

import java.util.List;
import java.util.Map;

class KafkaLeaderPartitionTest {
    /** Kafka 3.9 drops the epoch cache when it renames a log for deletion. */
    @Test
    @Tag("full")
    void aDeletedLogHasNoEpochHistory() throws Exception {
        List<StockKafka> supported = StockKafka.supported();
        try (var loader = supported.get(supported.size() - 1).loader()) {
            Object log = Stubs.allocate(loader.loadClass("kafka.log.UnifiedLog"));
            log.getClass().getMethod("leaderEpochCache_$eq", loader.loadClass("scala.Option"))
                    .invoke(log, loader.loadClass("scala.None$").getField("MODULE$").get(null));
            var leader = new KafkaLeaderPartition(new LogHooks(loader), null, log, null, 1);
            assertEquals(Map.of(), leader.recordedEpochs());
        }
    }
}
