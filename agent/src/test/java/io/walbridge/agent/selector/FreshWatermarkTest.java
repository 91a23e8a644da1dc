// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.FetchResponseData.EpochEndOffset;
import org.apache.kafka.common.requests.FetchRequest;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

import java.util.Map;
import java.util.Optional;

/** Tests the high watermark that a leader sends. Kafka has read the value 70, and the follower's request has raised it to 90. */
class FreshWatermarkTest {
    private static final int FOLLOWER = 2;

    @AutoClose
    private FakeBroker broker;
    private Optional<Integer> requestEpoch;
    private Optional<EpochEndOffset> divergingEpoch = Optional.empty();
    private int replicaId = FOLLOWER;

    @BeforeEach
    void lead() throws Exception {
        broker = new FakeBroker(FakeBroker.ID, Map.of());
        requestEpoch = Optional.of(broker.leaderEpoch);
    }

    @Test
    void sendsTheCurrentHighWatermarkAndChangesNothingElse() throws Throwable {
        assertEquals(readInfo(90).toString(), read().toString());
    }

    @Test
    void neverLowersTheValue() throws Throwable {
        broker.highWatermark = 60;
        assertUnchanged();
    }

    @Test
    void skipsAFollowerWhoseLogDiverges() throws Throwable {
        divergingEpoch = Optional.of(new EpochEndOffset().setEpoch(3).setEndOffset(40));
        assertUnchanged();
    }

    @Test
    void skipsARequestFromAnotherLeaderEpoch() throws Throwable {
        broker.leaderEpoch++;
        assertUnchanged();
    }

    @Test
    void skipsARequestWithoutALeaderEpoch() throws Throwable {
        requestEpoch = Optional.empty();
        assertUnchanged();
    }

    @ParameterizedTest
    @ValueSource(ints = {FetchRequest.CONSUMER_REPLICA_ID, FetchRequest.FUTURE_LOCAL_REPLICA_ID})
    void skipsOtherReaders(int id) throws Throwable {
        replicaId = id;
        assertUnchanged();
    }

    @ParameterizedTest
    @ValueSource(strings = {Zones.SELECTOR, SelectorConfig.WATERMARK})
    void canBeDisabled(String key) throws Throwable {
        broker.reconfigure(Map.of(key, "false"));
        assertUnchanged();
    }

    private void assertUnchanged() throws Throwable {
        assertEquals(readInfo(70).toString(), read().toString());
    }

    private Object read() throws Throwable {
        Object params = FakeBroker.instance("org.apache.kafka.server.storage.log.FetchParams", Map.of("replicaId", replicaId));
        FetchRequest.PartitionData request = new FetchRequest.PartitionData(Uuid.ZERO_UUID, 90, 0, 1, requestEpoch);
        return broker.selector.afterRead(broker.partition, params, request, readInfo(70));
    }

    /** The other offsets differ from those of the log, which has changed since the read. */
    private Object readInfo(long highWatermark) throws ReflectiveOperationException {
        return FakeBroker.instance("org.apache.kafka.storage.internals.log.LogReadInfo", Map.of("divergingEpoch", divergingEpoch,
                "highWatermark", highWatermark, "logStartOffset", 5L, "logEndOffset", 95L, "lastStableOffset", 65L));
    }
}
