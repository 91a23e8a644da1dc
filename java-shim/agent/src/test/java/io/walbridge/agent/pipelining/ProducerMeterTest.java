// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.proto.v1.Producer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

import java.time.Duration;
import java.util.List;

/** One connection in virtual time, with a relay latency of 30 ms. */
class ProducerMeterTest {
    private static final long INTERVAL = Duration.ofMillis(500).toNanos();

    private long now = -123_456_789;
    private final ProducerMeter meter = new ProducerMeter(() -> now);
    private int correlationId;
    private boolean isTransactional;
    private boolean isAutomatic = true;
    private double share = 1;
    private Duration relayLatency = Duration.ofMillis(30);
    private boolean hasUnreadBytes;
    private List<Producer> reported;

    /** Sends requests for some intervals, each with a latency of 1 ms. Returns the last one's headroom. */
    private boolean run(int intervals, int requestsPerSecond, int partitions, int batchBytes) {
        boolean hasHeadroom = false;
        for (int i = 0; i < intervals; i++) {
            long end = now + INTERVAL;
            for (int request = 0; request < requestsPerSecond / 2; request++) {
                meter.received("c", "app", isTransactional);
                correlationId++;
                for (int partition = 0; partition < partitions; partition++) {
                    hasHeadroom = meter.appended("c", correlationId, new ProducerMeter.Topic("t", isAutomatic, share),
                            partition, batchBytes);
                }
                now += Math.min(1_000_000, INTERVAL * 2 / requestsPerSecond);
                meter.responding("c", id -> hasUnreadBytes);
                meter.responseSent("c");
            }
            now = end;
            reported = meter.sample(relayLatency);
        }
        return hasHeadroom;
    }

    @ParameterizedTest
    @CsvSource({
        "a slow synchronous producer,                   false,   10,  1,    100, true",
        "a synchronous producer at full speed,          false,   90,  1,    100, false",
        "Connect with default batches,                  false,   60,  4,  16000, false",
        "Connect with large batches and linger.ms,      false,    8,  4, 250000, true",
        "an asynchronous producer of small records,     true,   200,  1,   1000, true",
        "1 MB/s for each of 12 partitions,              true,    64, 12,  16000, true",
        "3 MB/s for one partition,                      true,   190,  1,  16000, false",
        "the same with batch.size=262144,               true,    30,  1, 100000, true",
        "more requests than the pipeline holds,         true,  1200,  1,    100, false",
        "more bytes than the pipeline holds,            true,    20, 16, 250000, false",
    })
    void load(String name, boolean overlaps, int requestsPerSecond, int partitions, int batchBytes, boolean hasHeadroom) {
        hasUnreadBytes = overlaps;
        assertEquals(hasHeadroom, run(10, requestsPerSecond, partitions, batchBytes), reported.toString());
        assertEquals(hasHeadroom ? 0 : 1, reported.size());
    }

    /** It sends 33 requests per second in total. */
    @Test
    void aSynchronousProducerIsFoundAfterTheRelayHasSlowedIt() {
        share = 1.0 / 3;
        assertTrue(run(10, 2, 1, 100));
        assertFalse(run(4, 11, 1, 100));
        share = 1.0 / 90;
        assertTrue(run(10, 4, 1, 100), "a slow producer on a large cluster");
    }

    @Test
    void aRareProducerHasHeadroomWithARegionalBucket() {
        share = 1.0 / 3;
        relayLatency = Duration.ofMillis(250);
        for (int request = 0; request < 10; request++) {
            assertEquals(request >= 3, run(1, 2, 1, 100));
            run(9, 0, 1, 100);
        }
    }

    @Test
    void aNewConnectionIsProtectedButNotReported() {
        assertFalse(run(3, 2, 1, 100));
        assertEquals(List.of(), reported);
        assertTrue(run(1, 2, 1, 100));
        meter.removeClosed(id -> false);
        assertFalse(run(1, 2, 1, 100));
    }

    @Test
    void aVerdictOutlastsAPauseAndFollowsTheRate() {
        assertFalse(run(4, 200, 1, 100));
        run(120, 0, 1, 100);
        assertEquals(List.of(), reported);
        assertFalse(run(1, 200, 1, 100));
        assertTrue(run(10, 2, 1, 100));
        assertFalse(run(2, 200, 1, 100));
    }

    @Test
    void aTransactionalProducerNeverHasHeadroom() {
        isTransactional = true;
        assertFalse(run(10, 2, 1, 100));
        assertEquals(List.of("t"), reported.get(0).getTopicsList());
        isAutomatic = false;
        run(1, 2, 1, 100);
        assertEquals(List.of(), reported, "it keeps its rate on a selected topic");
    }

    @Test
    void throttlingSuspendsPipelining() {
        hasUnreadBytes = true;
        assertTrue(run(5, 100, 1, 100));
        meter.throttled("c");
        assertFalse(run(2, 100, 1, 100));
        assertTrue(reported.get(0).getThrottled());
        assertTrue(run(120, 100, 1, 100));
    }

    @Test
    void anotherRequestIsNoEvidenceOfOverlap() {
        for (int i = 0; i < 100; i++) {
            meter.received("c", "app", false);
            meter.responding("c", id -> true);
            meter.responseSent("c");
            meter.receivedOther("c");
        }
        assertFalse(run(10, 100, 1, 100));
    }

    @Test
    void rejectedRequestsAreNotMeasured() {
        isTransactional = true;
        run(10, 500, 0, 0);
        assertEquals(List.of(), reported);
    }
}
