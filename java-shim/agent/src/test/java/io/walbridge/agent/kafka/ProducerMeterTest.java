// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.proto.v1.ProducerTraffic;
import io.walbridge.proto.v1.TopicTraffic;
import io.walbridge.proto.v1.TrafficReport;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.List;
import java.util.Map;

class ProducerMeterTest {
    private long now = -123_456_789;
    private final ProducerMeter meter = new ProducerMeter(() -> now);

    private void sleep(long millis) {
        now += Duration.ofMillis(millis).toNanos();
    }

    private void produce(String connection, String topic, int... bytesByPartition) {
        meter.received(connection, "app", false);
        for (int partition = 0; partition < bytesByPartition.length; partition++) {
            meter.batch(connection, topic, partition, bytesByPartition[partition]);
        }
    }

    private TrafficReport.Builder sample(TrafficReport.Builder report) {
        report.addTopics(TopicTraffic.newBuilder()).addTopics(TopicTraffic.newBuilder());
        meter.sample(report, Map.of("a", 0, "b", 1));
        return report;
    }

    private TrafficReport.Builder sample() {
        return sample(TrafficReport.newBuilder());
    }

    private static List<Boolean> unmeasured(TrafficReport.Builder report) {
        return report.getTopicsList().stream().map(TopicTraffic::getUnmeasuredProducers).toList();
    }

    @Test
    void splitsOverlappingRequestsBetweenIntervals() {
        produce("c", "b", 100, 300);
        sleep(10);
        produce("c", "b", 250);
        sleep(20);
        meter.responseSent("c");
        sleep(5);
        ProducerTraffic first = sample().getProducers(0);
        ProducerTraffic.Builder expected = ProducerTraffic.newBuilder().setId(first.getId()).setClientId("app")
                .addTopics(1).setMaxInFlight(2).setMaxBatchBytes(300).setMultiPartition(true);
        assertEquals(expected.clone().setRequests(2).setBytes(650).setMaxPartitionBytes(350).setBusyMicros(35_000)
                .setRequestMicros(55_000).setBusyPeriods(1).build(), first);

        sleep(7);
        meter.responseSent("c");
        meter.receivedOther("c");
        sleep(100);
        meter.responseSent("c");
        assertEquals(expected.setBusyMicros(7000).setRequestMicros(7000).build(), sample().getProducers(0));
    }

    @Test
    void unreadBytesCountOnlyIfTheyAreAProduceRequest() {
        produce("c", "a", 1);
        meter.responding("c", id -> true);
        meter.responseSent("c");
        meter.receivedOther("c");
        meter.responding("c", id -> true);
        meter.responseSent("c");
        produce("c", "a", 1);
        assertEquals(1, sample().getProducers(0).getMaxInFlight());

        meter.responding("c", id -> true);
        meter.responseSent("c");
        produce("c", "a", 1);
        assertEquals(2, sample().getProducers(0).getMaxInFlight());
    }

    @Test
    void throttlingTopicsAndConnectionsExpire() {
        produce("c", "a", 1);
        meter.throttled("c");
        sleep(40_000);
        assertTrue(sample().getProducers(0).getThrottled());
        produce("c", "b", 1);
        sleep(40_000);
        ProducerTraffic producer = sample().getProducers(0);
        assertFalse(producer.getThrottled());
        assertEquals(List.of(1), producer.getTopicsList());
        sleep(40_000);
        assertEquals(0, sample().getProducersCount());
    }

    @Test
    void closedConnectionIsReportedOnce() {
        meter.received("c", "x".repeat(1000), true);
        meter.batch("c", "a", -1, 1);
        meter.markClosed(id -> false);
        ProducerTraffic producer = sample().getProducers(0);
        assertTrue(producer.getClosed() && producer.getTransactional());
        assertEquals("x".repeat(64), producer.getClientId());
        assertEquals(0, sample().getProducersCount());
    }

    @Test
    void tooManyConnectionsLeaveTheirTopicsUnmeasured() {
        for (int i = 0; i < ProducerMeter.MAX_CONNECTIONS; i++) {
            produce("c" + i, "a", 1);
        }
        produce("surplus", "b", 1);
        assertEquals(List.of(false, true), unmeasured(sample()));

        TrafficReport.Builder full = TrafficReport.newBuilder();
        while (full.getProducersCount() < ProducerMeter.MAX_REPORTED - 1) {
            full.addProducers(ProducerTraffic.getDefaultInstance());
        }
        assertEquals(List.of(true, false), unmeasured(sample(full)));
        assertEquals(ProducerMeter.MAX_REPORTED, full.getProducersCount());
    }

    @Test
    void tooManyTopicsLeaveAllTopicsOfTheConnectionUnmeasured() {
        produce("c", "a", 1);
        for (int i = 1; i < ProducerMeter.MAX_TOPICS_PER_CONNECTION; i++) {
            produce("c", "unknown" + i, 1);
        }
        assertEquals(List.of(false, false), unmeasured(sample()));
        produce("c", "b", 1);
        assertEquals(List.of(true, true), unmeasured(sample()));
    }
}
