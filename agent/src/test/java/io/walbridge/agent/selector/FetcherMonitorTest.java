// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import static io.walbridge.agent.selector.FakeBroker.SERVED;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.TaggedField;
import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.FetchResponseData.EpochEndOffset;
import org.apache.kafka.common.message.FetchResponseData.PartitionData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.FetchRequest;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.Map;

/** Tests a follower's replica fetcher. Its log ends at 100, its high watermark is 90, and a consumer is waiting. */
class FetcherMonitorTest {
    private static final int LEADER = 2;
    private static final int LONG_POLL_MS = 500;

    @AutoClose
    private FakeBroker broker;
    private FakeBroker.Consumer consumer;

    @BeforeEach
    void follow() throws Throwable {
        broker = new FakeBroker(LEADER, Map.of());
        consumer = broker.consumer();
        consumer.fetch();
    }

    @Test
    void announcesTheSelectorOnlyWhileItIsEnabled() throws Throwable {
        assertTrue(TaggedField.hasSelectorFlag(broker.sendReplicaFetch().data()));
        broker.reconfigure(Map.of(Zones.SELECTOR, "false"));
        assertFalse(TaggedField.hasSelectorFlag(broker.sendReplicaFetch().data()));
    }

    @Test
    void theAnnouncementAndTheRelaysTagShareARequest() throws Throwable {
        FetchRequest request = broker.sendReplicaFetch();
        TaggedField.add(request.data(), new byte[] {42});
        broker.selector.beforeFetch(request);
        FetchRequest received = FetchRequest.parse(request.serialize(), request.version());
        assertTrue(TaggedField.hasSelectorFlag(received.data()));
        assertEquals(42, TaggedField.get(received.data())[0]);
    }

    @Test
    void announcesNothingInAVersionWithoutTags() {
        FetchRequest request = FetchRequest.Builder.forReplica((short) 11, FakeBroker.ID, 0, 0, 0, Map.of()).build();
        Announcements.addTo(request);
        assertFalse(TaggedField.hasSelectorFlag(request.data()));
    }

    @Test
    void shortensTheWaitWhileConsumersAwaitTheHighWatermark() throws Throwable {
        assertEquals(3, broker.sendReplicaFetch().maxWait());
        broker.advance(Duration.ofMillis(10));
        broker.selector.afterFetch(new FetchResponseData());
        assertEquals(20, broker.sendReplicaFetch().maxWait(), "twice as long as the consumers have waited");
        assertEquals(1, broker.selector.status().getExtraFetches());

        broker.highWatermark = 95;
        assertEquals(3, broker.sendReplicaFetch().maxWait(), "a new wait has begun");
        broker.highWatermark = broker.logEnd;
        assertEquals(LONG_POLL_MS, broker.sendReplicaFetch().maxWait());
    }

    @Test
    void aStuckHighWatermarkCostsSixExtraFetches() throws Throwable {
        for (int fetch = 0; fetch < 100; fetch++) {
            consumer.fetch();
            broker.logEnd++;
            broker.advance(Duration.ofMillis(broker.sendReplicaFetch().maxWait()));
            broker.selector.afterFetch(new FetchResponseData());
        }
        assertEquals(6, broker.selector.status().getExtraFetches());
    }

    @Test
    void aResponseWithOnlyTheHighWatermarkCountsAsAnExtraFetch() throws Throwable {
        broker.sendReplicaFetch();
        broker.selector.afterFetch(FakeBroker.response(new PartitionData().setHighWatermark(95)));
        broker.sendReplicaFetch();
        assertEquals(1, broker.selector.status().getExtraFetches());
    }

    /** The consumers of Kafka's own selector stay on the follower. */
    @Test
    void keepsTheWaitOnceTheSelectorIsDisabled() throws Throwable {
        broker.reconfigure(Map.of(Zones.SELECTOR, "false"));
        assertEquals(LONG_POLL_MS, broker.sendReplicaFetch().maxWait());
    }

    @Test
    void keepsTheWaitWithoutConsumers() throws Throwable {
        broker.advance(Duration.ofMillis(1_500));
        assertEquals(LONG_POLL_MS, broker.sendReplicaFetch().maxWait());
    }

    @Test
    void keepsTheWaitAfterThePartitionHasLeftTheFetcher() throws Throwable {
        broker.sendReplicaFetch();
        broker.fetchStates.remove(FakeBroker.NAME);
        assertEquals(LONG_POLL_MS, broker.sendReplicaFetch().maxWait());
    }

    @Test
    void changesNothingIfThePromptWatermarkIsDisabled() throws Throwable {
        broker.reconfigure(Map.of(SelectorConfig.WATERMARK, "false"));
        assertEquals(LONG_POLL_MS, broker.sendReplicaFetch().maxWait());
        assertNotApplied(relayed(new PartitionData().setHighWatermark(95)));
    }

    @Test
    void appliesARelayedResponsesHighWatermarkBeforeTheBucketRead() throws Throwable {
        broker.sendReplicaFetch();
        broker.selector.afterFetch(relayed(new PartitionData().setHighWatermark(95).setLastStableOffset(92)));
        assertEquals(95, broker.highWatermark);
        assertEquals(1, broker.completions);
        assertFalse(broker.partitionLock.isLocked());
    }

    @Test
    void leavesADirectResponseToKafka() throws Throwable {
        broker.sendReplicaFetch();
        assertNotApplied(FakeBroker.response(new PartitionData().setHighWatermark(95)));
    }

    @Test
    void neverLowersTheHighWatermark() throws Throwable {
        broker.sendReplicaFetch();
        assertNotApplied(relayed(new PartitionData().setHighWatermark(90)));
        assertNotApplied(relayed(new PartitionData().setHighWatermark(80)));
    }

    @Test
    void ignoresTheHighWatermarkOfADivergingLog() throws Throwable {
        broker.sendReplicaFetch();
        EpochEndOffset divergence = new EpochEndOffset().setEpoch(3).setEndOffset(92);
        assertNotApplied(relayed(new PartitionData().setHighWatermark(95).setDivergingEpoch(divergence)));
    }

    @Test
    void ignoresTheHighWatermarkAfterAnError() throws Throwable {
        broker.sendReplicaFetch();
        assertNotApplied(relayed(new PartitionData().setHighWatermark(95).setErrorCode(Errors.FENCED_LEADER_EPOCH.code())));
        assertNotApplied(relayed(new PartitionData().setHighWatermark(95)).setErrorCode(Errors.INVALID_FETCH_SESSION_EPOCH.code()));
    }

    @Test
    void ignoresTheHighWatermarkIfTheFetchStateHasChanged() throws Throwable {
        broker.sendReplicaFetch();
        broker.fetchStates.update(FakeBroker.NAME, new Object());
        assertNotApplied(relayed(new PartitionData().setHighWatermark(95)));
    }

    @Test
    void ignoresTheHighWatermarkOfAPartitionThatIsNotOnTheFetcher() throws Throwable {
        broker.fetchStates.remove(FakeBroker.NAME);
        broker.sendReplicaFetch();
        assertNotApplied(relayed(new PartitionData().setHighWatermark(95)));
    }

    @Test
    void aResponseThatOmitsThePartitionConfirmsThatItIsUpToDate() throws Throwable {
        assertEquals(SERVED, fetchAfterAMinuteOf(new FetchResponseData()));
    }

    @Test
    void aReplicaWithAllCommittedRecordsIsUpToDate() throws Throwable {
        assertEquals(SERVED, fetchAfterAMinuteOf(FakeBroker.response(new PartitionData().setHighWatermark(100))));
    }

    @Test
    void aReplicaThatLacksCommittedRecordsIsBehind() throws Throwable {
        assertEquals(LEADER, fetchAfterAMinuteOf(FakeBroker.response(new PartitionData().setHighWatermark(101))));
    }

    @Test
    void aPartitionErrorConfirmsNothing() throws Throwable {
        PartitionData error = new PartitionData().setErrorCode(Errors.KAFKA_STORAGE_ERROR.code());
        assertEquals(LEADER, fetchAfterAMinuteOf(FakeBroker.response(error)));
    }

    @Test
    void aRejectedRequestConfirmsNothing() throws Throwable {
        assertEquals(LEADER, fetchAfterAMinuteOf(new FetchResponseData().setErrorCode(Errors.FETCH_SESSION_ID_NOT_FOUND.code())));
    }

    @Test
    void aFetcherConfirmsOnlyItsOwnPartitions() throws Throwable {
        broker.fetchStates.remove(FakeBroker.NAME);
        assertEquals(LEADER, fetchAfterAMinuteOf(new FetchResponseData()));
    }

    /** Gives the fetcher the same response every second, and then returns the outcome of a consumer's fetch. */
    private int fetchAfterAMinuteOf(FetchResponseData response) throws Throwable {
        for (int second = 0; second < 60; second++) {
            broker.sendReplicaFetch();
            broker.advance(Duration.ofSeconds(1));
            broker.selector.afterFetch(response);
        }
        return consumer.fetch();
    }

    private void assertNotApplied(FetchResponseData response) throws Throwable {
        broker.selector.afterFetch(response);
        assertEquals(90, broker.highWatermark);
        assertEquals(0, broker.completions);
    }

    private static FetchResponseData relayed(PartitionData data) {
        FetchResponseData response = FakeBroker.response(data);
        TaggedField.add(response, new byte[0]);
        return response;
    }
}
