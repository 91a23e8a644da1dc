// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.broker.FakeBroker;
import io.walbridge.agent.broker.FakeBroker.Batch;
import io.walbridge.agent.broker.FakeBroker.FakePartition;
import io.walbridge.agent.ledger.Ledger;
import io.walbridge.agent.relay.RelayIndex.Result;
import io.walbridge.agent.relay.hooks.FollowerFetches.FetcherId;
import io.walbridge.agent.relay.hooks.FollowerFetches.Offer;
import io.walbridge.agent.relay.hooks.FollowerFetches.Position;
import io.walbridge.agent.relay.hooks.FollowerFetches.Served;
import io.walbridge.proto.v1.FetchRequestTag;
import io.walbridge.proto.v1.FetchResponseTag;
import io.walbridge.proto.v1.FollowerState;
import io.walbridge.proto.v1.FollowerTraffic;
import io.walbridge.proto.v1.RelayedTopic;
import io.walbridge.proto.v1.Routes;
import io.walbridge.proto.v1.ServedTopic;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.errors.CorruptRecordException;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.IntSupplier;

/** A leader and one follower of one partition, in virtual time. The test stands in for Kafka and for the upload. */
class FollowersTest {
    private static final FetcherId FETCHER = new FetcherId(2, "fetcher");
    private static final FetchRequestTag TAG = FetchRequestTag.getDefaultInstance();
    private static final int MAX_BYTES = 1000;
    /** The withholding limit of {@link FakeStorage}. */
    private static final int LIMIT_MS = 150;

    private final Random random = new Random(1);
    private final FakePartition partition = new FakeBroker().create("t", 0);
    private final FakeStorage storage = new FakeStorage();
    private final Map<RemoteLogSegmentId, byte[]> objects = new HashMap<>();
    private final ByteArrayOutputStream replica = new ByteArrayOutputStream();
    private long now;
    private final UploadIndex index = new UploadIndex(storage, Duration.ofMillis(2500), () -> now);
    private final Ledger ledger = new Ledger(() -> now);
    private final Followers followers = new Followers(index, ledger, Duration.ofMillis(2500), Duration.ofSeconds(30), () -> now);
    private int uploaded;
    private Object request;

    @BeforeEach
    void lead() {
        storage.heartbeat = () -> now;
        partition.lead(1);
        partition.replicate();
        partition.holdsHighWatermark = true; // The follower would do that.
        index.begin(partition.leader(), 0);
    }

    private void sleep(int millis) {
        for (int i = 0; i < millis; i++, now += 1_000_000) {
            index.process();
        }
    }

    private static byte[] concat(List<Batch> batches) {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        batches.forEach(batch -> bytes.writeBytes(batch.bytes()));
        return bytes.toByteArray();
    }

    /** Returns the result of uploading the new batches. They are stored unless there is an inline reason. */
    private Result copy(String inlineReason) {
        List<Batch> batches = partition.batches().subList(uploaded, partition.batches().size());
        uploaded += batches.size();
        byte[] bytes = concat(batches);
        long from = batches.get(0).baseOffset();
        var id = new RemoteLogSegmentId(partition.id(), new Uuid(uploaded, 7));
        objects.put(id, bytes);
        var segment = RemoteWalLogSegmentMetadata.builder(id, from, partition.end() - 1)
                .leaderEpochs(1, Map.of(1, from))
                .brokerId(1)
                .copied(new Uuid(uploaded, 4), Optional.of(new CustomMetadata(new byte[] {42})), 0, bytes.length - 1)
                .build();
        return new Result(partition.leader(), from, partition.end(), bytes.length,
                inlineReason == null ? Map.of(1, segment) : Map.of(), inlineReason);
    }

    private void publish(Result result) {
        index.publish(List.of(result));
        index.process();
    }

    private void appendAndStore() {
        partition.append(random, 100);
        publish(copy(null));
    }

    /** Returns the leader's batches that the follower lacks. */
    private List<Batch> missing() {
        List<Batch> batches = partition.batches();
        int count = 0;
        for (int size = 0; size < replica.size(); count++) {
            size += batches.get(count).bytes().length;
        }
        return batches.subList(count, batches.size());
    }

    private Offer offer(int leaderEpoch) {
        long offset = missing().isEmpty() ? partition.end() : missing().get(0).baseOffset();
        request = new Object();
        return followers.offer(FETCHER, request, true, MAX_BYTES,
                new Position(partition.id().topicId(), 0, leaderEpoch, offset), partition::end);
    }

    private FetchResponseTag respond(FetchRequestTag tag, boolean isMarked, Object records, int bytes) {
        return followers.respond(FETCHER, tag, isMarked,
                bytes == 0 ? List.of() : List.of(new Served(partition.id().topicId(), 0, records, bytes)));
    }

    private ByteBuffer resolve(FetchResponseTag tag) {
        ByteArrayOutputStream fetched = new ByteArrayOutputStream();
        Pointers.toSegments(tag, List.of(partition.id()), 1)
                .forEach(segment -> fetched.writeBytes(objects.get(segment.remoteLogSegmentId())));
        return Pointers.splitByPartition(tag, ByteBuffer.wrap(fetched.toByteArray())).get(0);
    }

    /** Fetches once, and returns "withheld", "inline" or "stored". */
    private String fetch() {
        Offer offer = offer(1);
        int limit = offer.readBytes(MAX_BYTES);
        List<Batch> read = new ArrayList<>();
        for (Batch batch : missing()) {
            if ((limit -= batch.bytes().length) >= 0) {
                read.add(batch);
            }
        }
        offer.onRead(read);
        FetchResponseTag tag = respond(TAG, true, read, concat(read).length);
        if (tag.getPointersCount() == 0) {
            replica.writeBytes(concat(read));
            return read.isEmpty() ? "withheld" : "inline";
        }
        ByteBuffer records = resolve(tag);
        replica.write(records.array(), records.arrayOffset() + records.position(), records.remaining());
        return "stored";
    }

    private ServedTopic served() {
        return followers.drainTraffic(id -> "t").get(0).getTopics(0);
    }

    @Test
    void withholdsRecordsUntilTheyAreStored() {
        partition.append(random, 100);
        assertEquals(0, offer(1).endOffset(partition.end()), "the follower has all that it can have");
        assertTrue(followers.mustWait(FETCHER, request));
        assertEquals(List.of(1), index.readers(partition.leader(), partition.end()));
        publish(copy(null));
        assertFalse(followers.mustWait(FETCHER, request));
        assertEquals("stored", fetch());
        assertEquals("withheld", fetch());
        assertEquals(replica.size(), served().getStoredBytes());
    }

    /** Kafka retries a delayed fetch only after an append, or when the agent completes the partition's delayed requests. */
    @ParameterizedTest
    @ValueSource(strings = {"stored", "failed", "timed out", "declined", "direct"})
    void completesADelayedFetchWhenItsRecordsAreReleased(String outcome) {
        partition.append(random, 100);
        sleep(1);
        offer(1);
        assertTrue(followers.mustWait(FETCHER, request));
        AtomicBoolean isCompleted = new AtomicBoolean();
        partition.onCompleteDelayedRequests = () -> isCompleted.compareAndSet(false, !followers.mustWait(FETCHER, request));

        switch (outcome) {
            case "stored" -> publish(copy(null));
            case "failed" -> publish(copy("store_unavailable"));
            case "timed out" -> sleep(200);
            case "declined" -> storage.pacing.setInlineReason("below_min_size");
            default -> index.end(partition.leader());
        }
        index.process();
        assertTrue(isCompleted.get());
    }

    /** A relayed fetcher keeps a partition for a moment after it has become direct. */
    @Test
    void aFetchDoesNotWaitOnceAPartitionThatIsNotUploadedHasRecords() {
        index.end(partition.leader());
        assertNull(offer(1));
        assertTrue(followers.mustWait(FETCHER, request));
        partition.append(random, 100);
        assertFalse(followers.mustWait(FETCHER, request));
    }

    @Test
    void whatExceedsOneResponseIsSentInline() {
        assertEquals("withheld", fetch());
        while (concat(missing()).length < MAX_BYTES / 2) {
            appendAndStore();
        }
        assertEquals("stored", fetch());
        assertEquals(List.of(), missing());

        while (concat(missing()).length < 3 * MAX_BYTES) {
            appendAndStore();
        }
        partition.append(random, 100);
        assertEquals(List.of(), index.readers(partition.leader(), partition.end()), "nothing more is stored for it");
        publish(copy(Reasons.CATCH_UP));
        assertEquals("stored", fetch());
        while (!missing().isEmpty()) {
            assertEquals("inline", fetch());
        }
        fetch();
        appendAndStore();
        assertEquals("stored", fetch());
        assertEquals(Set.of(Reasons.CATCH_UP), served().getInlineBytesMap().keySet());
    }

    @Test
    void timesOutAndBacksOff() {
        for (int backoffMs : new int[] {150, 300, 600}) {
            timeOut();
            assertSuspendedFor(backoffMs);
        }
        assertEquals(Map.of(Reasons.UPLOAD_TIMEOUT, (long) replica.size()), served().getInlineBytesMap());
    }

    /** With an interval of 25 ms, 30 intervals are five withholding limits, however many uploads each has. */
    @ParameterizedTest
    @CsvSource({"0, 1, 1200", "1, 1, 600", "29, 1, 600", "29, 4, 600", "31, 1, 300", "31, 4, 300", "61, 1, 150", "200, 1, 150"})
    void timelyUploadsShortenTheNextSuspension(int intervals, int uploadsPerInterval, int backoffMs) {
        storage.pacing.setCopyIntervalMicros(25_000);
        for (int i = 0; i < 3; i++) {
            timeOut();
            sleep(600);
        }
        for (int i = 0; i < intervals; i++) {
            sleep(25);
            for (int upload = 0; upload < uploadsPerInterval; upload++) {
                appendAndStore();
                assertEquals("stored", fetch());
            }
        }
        timeOut();
        assertSuspendedFor(backoffMs);
    }

    @Test
    void theLongestSuspensionIsTheLongestCooldown() {
        storage.pacing.setCopyIntervalMicros(25_000);
        index.setMaxSuspension(Duration.ofMillis(500));
        for (int backoffMs : new int[] {150, 300, 500, 500, 500, 500}) {
            timeOut();
            assertSuspendedFor(backoffMs);
        }
        appendAndStore();
        assertEquals("stored", fetch());
        timeOut();
        assertSuspendedFor(300);
    }

    /** Lets a record wait for exactly the withholding limit. Its upload finishes just too late. */
    private void timeOut() {
        assertEquals("withheld", fetch());
        partition.append(random, 100);
        sleep(LIMIT_MS - 1);
        assertEquals("withheld", fetch());
        sleep(1);
        assertEquals("inline", fetch());
        publish(copy(null));
    }

    private void assertSuspendedFor(int millis) {
        sleep(millis - 1);
        assertEquals(Reasons.UPLOAD_TIMEOUT, index.inlineReason());
        sleep(1);
        assertNull(index.inlineReason());
    }

    /** Advances the clock while the index thread is blocked. */
    private void block(int millis) {
        now += Duration.ofMillis(millis).toNanos();
    }

    @ParameterizedTest
    @ValueSource(ints = {0, 10, 60_000})
    void withholdingEndsAlthoughTheIndexThreadIsBlocked(int idleMs) {
        sleep(idleMs);
        assertEquals("withheld", fetch());
        partition.append(random, 100);
        index.publish(List.of(copy(null)));
        block(LIMIT_MS);
        assertEquals(partition.end(), offer(1).endOffset(partition.end()), "the follower does not count as caught up");
        assertFalse(followers.mustWait(FETCHER, request));
        assertEquals("inline", fetch());
        assertEquals(Set.of(Reasons.UPLOAD_TIMEOUT), served().getInlineBytesMap().keySet());

        sleep(1000);
        appendAndStore();
        assertEquals("stored", fetch());
    }

    @Test
    void anAppendAfterTheDeadlineEndsADelayedFetch() {
        offer(1);
        partition.append(random, 100);
        block(LIMIT_MS - 1);
        partition.append(random, 100);
        assertTrue(followers.mustWait(FETCHER, request));
        block(1);
        partition.append(random, 100);
        assertFalse(followers.mustWait(FETCHER, request));
    }

    /** After a move to another log directory, the upload still has the old log, which no longer grows. */
    @Test
    void theDeadlineDependsOnlyOnKafkasLog() {
        Position position = new Position(partition.id().topicId(), 0, 1, 0);
        IntSupplier offeredBytes = () -> followers.offer(FETCHER, new Object(), true, MAX_BYTES, position, () -> 7).readBytes(MAX_BYTES);
        assertEquals(0, offeredBytes.getAsInt());
        block(LIMIT_MS - 1);
        assertEquals(0, offeredBytes.getAsInt());
        block(1);
        assertEquals(MAX_BYTES, offeredBytes.getAsInt());
    }

    /** Each upload releases something, so the follower never waits long at one offset. But it falls further and further behind. */
    @Test
    void theDeadlineCountsFromTheAppend() {
        assertEquals("withheld", fetch());
        partition.append(random, 100);
        Result first = copy(null);
        partition.append(random, 100);
        sleep(LIMIT_MS - 1);
        publish(first);
        assertEquals("stored", fetch());
        assertEquals("withheld", fetch());
        sleep(1);
        assertEquals("inline", fetch());
    }

    @Test
    void theIndexThreadWakesADelayedFetchWithinOneTickOfTheDeadline() {
        offer(1);
        sleep(10);
        partition.append(random, 100);
        AtomicBoolean isCompleted = new AtomicBoolean();
        partition.onCompleteDelayedRequests = () -> isCompleted.set(true);
        sleep(LIMIT_MS);
        assertFalse(isCompleted.get());
        sleep(25);
        assertTrue(isCompleted.get());
    }

    @Test
    void aMissingHeartbeatShortensALongDeadline() {
        storage.pacing.setWithholdMillis(1500);
        storage.heartbeat = () -> 0;
        assertEquals("withheld", fetch());
        partition.append(random, 100);
        sleep(300);
        assertEquals("withheld", fetch());
        sleep(1);
        assertEquals("inline", fetch());
    }

    @Test
    void withholdsNothingWhileCopiesAreDeclined() {
        partition.append(random, 100);
        assertEquals("withheld", fetch());
        storage.pacing.setInlineReason("below_min_size");
        assertFalse(followers.mustWait(FETCHER, request));
        assertEquals("inline", fetch());
    }

    @Test
    void neverServesStalePointers() {
        appendAndStore();
        assertNull(offer(2), "another leader epoch");
        now += PartitionIndex.POINTER_TTL.toNanos() + 1;
        assertEquals("inline", fetch());
        appendAndStore();
        index.end(partition.leader());
        assertNull(offer(1));
    }

    @Test
    void replacesOnlyTheRecordsThatAMarkedRequestHasRead() {
        appendAndStore();
        int size = concat(missing()).length;
        Object records = new Object();
        offer(1).onRead(records);
        assertEquals(0, respond(TAG, true, new Object(), size).getPointersCount());
        assertEquals(0, respond(TAG, false, records, size).getPointersCount());
        offer(1).onRead(records);
        assertNull(respond(null, true, records, size));
        assertEquals(List.of(), index.readers(partition.leader(), Long.MAX_VALUE));
    }

    @Test
    void aFailedReadIsNotCountedAsStored() {
        appendAndStore();
        int size = concat(missing()).length;
        offer(1).onRead(this);
        assertEquals(1, respond(TAG, true, this, size).getPointersCount());
        respond(TAG.toBuilder().setReadFailed(true).build(), false, this, size);
        ServedTopic served = served();
        assertEquals(0, served.getStoredBytes());
        assertEquals(Map.of(Reasons.READ_FAILED, (long) size), served.getInlineBytesMap());
    }

    @Test
    void aPausedFollowerKeepsItsRoutesWhileItMayBeInSync() {
        FetchRequestTag enabled = TAG.toBuilder().setState(FollowerState.getDefaultInstance()).build();
        respond(enabled, false, null, 0);
        for (int seconds = 1; seconds < 40; seconds++) {
            now += 1_000_000_000;
            assertEquals(seconds < 5 ? 1 : 0, followers.drainTraffic(id -> "t").size());
            assertEquals(seconds < 30, followers.withRelayEnabled().contains(FETCHER.follower()));
        }
    }

    @Test
    void theFollowerRejectsOtherBatches() {
        appendAndStore();
        offer(1).onRead(this);
        FetchResponseTag tag = respond(TAG, true, this, concat(missing()).length);
        byte[] stored = objects.values().iterator().next();
        for (int position : new int[] {7, 11, 15, 26}) { // The base offset, length, leader epoch and last offset.
            stored[position]++;
            assertThrows(CorruptRecordException.class, () -> resolve(tag), "byte " + position);
            stored[position]--;
        }
        objects.replaceAll((id, bytes) -> new byte[0]);
        assertThrows(CorruptRecordException.class, () -> resolve(tag));
    }

    /** Copies finish late, out of order, or never, so that inline records end in the middle of stored runs. */
    @RepeatedTest(20)
    void theReplicaIsIdenticalAndNeverWaitsLong(RepetitionInfo repetition) {
        random.setSeed(repetition.getCurrentRepetition());
        List<Result> copying = new ArrayList<>();
        for (int step = 0; step < 1000; step++) {
            switch (random.nextInt(8)) {
                case 0, 1 -> partition.append(random, 400);
                case 2 -> {
                    if (uploaded < partition.batches().size()) {
                        copying.add(copy(random.nextInt(10) == 0 ? "store_unavailable" : null));
                    }
                }
                case 3 -> {
                    if (!copying.isEmpty()) {
                        publish(copying.remove(random.nextInt(copying.size())));
                    }
                }
                case 4 -> sleep(random.nextInt(20));
                default -> fetch();
            }
        }
        sleep(200);
        while (!missing().isEmpty()) {
            assertFalse(fetch().equals("withheld"));
        }
        assertArrayEquals(concat(partition.batches()), replica.toByteArray());
        assertTrue(served().getStoredBytes() > 0);
    }

    @Test
    void aFollowerHasTheRelayEnabledUntilItsTagsStop() {
        respond(TAG, false, null, 0);
        now += Duration.ofSeconds(10).toNanos(); // A pause does not count.
        respond(null, false, this, 100);
        now += Duration.ofMillis(2500).toNanos();
        assertNull(respond(null, false, this, 100));
        assertEquals(Set.of(FETCHER.follower()), followers.withRelayEnabled());
        now++;
        respond(null, false, this, 100);
        assertEquals(Set.of(), followers.withRelayEnabled());
    }

    @Test
    void aBlockedIndexThreadRetainsALimitedNumberOfEndedUploads() {
        for (int i = 0; i < UploadIndex.MAX_ENDED_PARTITIONS + 10; i++) {
            index.end(partition.leader());
            index.begin(partition.leader(), 0);
        }
        AtomicInteger retained = new AtomicInteger();
        partition.onCompleteDelayedRequests = retained::incrementAndGet;
        index.process();
        assertEquals(UploadIndex.MAX_ENDED_PARTITIONS, retained.get());
    }

    /** The custom metadata has the object's name and key. */
    @Test
    void aPointerHasWhatTheStorageManagerNeeds() {
        appendAndStore();
        offer(1).onRead(this);
        int size = concat(missing()).length;
        FetchResponseTag tag = respond(TAG, true, this, size);
        RemoteWalLogSegmentMetadata segment = Pointers.toSegments(tag, List.of(partition.id()), 1).get(0);
        assertArrayEquals(new byte[] {42}, segment.customMetadata().orElseThrow().value());
        assertEquals(0, segment.startFilePosition());
        assertEquals(size - 1, segment.endFilePosition());
    }

    @Test
    void countsTheAvoidedBytesAndThePointers() {
        appendAndStore();
        offer(1).onRead(this);
        int size = concat(missing()).length;
        FetchResponseTag tag = respond(TAG, true, this, size);
        respond(TAG, false, null, 0); // An unmarked request also confirms the read.
        FollowerTraffic traffic = followers.drainTraffic(id -> "t").get(0);
        assertEquals(size, traffic.getTopics(0).getStoredBytes());
        assertEquals(tag.getSerializedSize(), traffic.getPointerBytes());
        assertEquals(size, ledger.totals(new Ledger.Names(Map.of(), id -> "t")).get(0).getCounters().getAvoidedBytes());
    }

    /** The status derives its verdict and its remedy from the reason. */
    @ParameterizedTest
    @ValueSource(strings = {Reasons.UPLOAD_TIMEOUT, "store_unavailable", "below_min_size"})
    void countsInlineRecordsUnderTheirReason(String reason) {
        partition.append(random, 100);
        offer(1);
        switch (reason) {
            case Reasons.UPLOAD_TIMEOUT -> sleep(2 * LIMIT_MS);
            case "store_unavailable" -> publish(copy(reason));
            default -> storage.pacing.setInlineReason(reason);
        }
        assertEquals("inline", fetch());
        assertEquals(Map.of(reason, (long) replica.size()), served().getInlineBytesMap());
    }

    @Test
    void sendsTheRoutesUntilTheFollowerHasTheirVersion() {
        Routes routes = Routes.newBuilder().addTopics(RelayedTopic.newBuilder().setName("t")).build();
        followers.setRoutes(Map.of(FETCHER.follower(), routes));
        FetchResponseTag first = respond(TAG, false, null, 0);
        assertEquals(routes, first.getRoutes());

        FetchRequestTag informed = TAG.toBuilder().setRoutesVersion(first.getRoutesVersion()).build();
        followers.setRoutes(Map.of(FETCHER.follower(), routes));
        assertFalse(respond(informed, false, null, 0).hasRoutes());
        followers.setRoutes(Map.of());
        assertTrue(respond(informed, false, null, 0).hasRoutes(), "the follower must learn that the topic is direct");
    }

    /** A controlled shutdown waits while there is such a fetcher. */
    @Test
    void aFetcherIsRelayedUntilItStopsMarkingItsRequests() {
        fetch();
        assertTrue(followers.hasRelayedFetcher());
        assertEquals(1, followers.drainTraffic(id -> "t").get(0).getFetchers());
        respond(TAG, false, null, 0);
        assertFalse(followers.hasRelayedFetcher());
    }

    /** An idle index thread sleeps for a minute, and acks=all producers wait for its pass. */
    @ParameterizedTest
    @ValueSource(strings = {"append", "upload", "end"})
    @Timeout(30)
    void anEventWakesTheIdleIndexThread(String event) throws InterruptedException {
        Thread indexThread = new Thread(index::runOnce);
        indexThread.setDaemon(true);
        indexThread.start();
        while (indexThread.isAlive() && LockSupport.getBlocker(indexThread) != index) {
            Thread.sleep(1);
        }
        partition.append(random, 100);
        switch (event) {
            case "append" -> offer(1);
            case "upload" -> index.publish(List.of(copy(null)));
            default -> index.end(partition.leader());
        }
        indexThread.join();
    }
}
