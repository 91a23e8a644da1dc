// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator;

import io.walbridge.simulator.observe.Interval;
import io.walbridge.simulator.runtime.VirtualTime;
import io.walbridge.simulator.wire.Traffic;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * Computes what a crash of the leader would lose at each moment: the acknowledged records that it has not yet sent to its successor.
 * A record counts as sent with its pointer, because the follower does not need the leader to read the bucket.
 */
final class LossWindows implements Traffic.ResponseObserver {
    private static final Duration SAMPLE_INTERVAL = Duration.ofMillis(1);

    private final int successor;
    private final List<Ack> acks = new ArrayList<>();
    /** When the successor was first sent the records below an end offset. */
    private final Map<TopicPartition, TreeMap<Long, Duration>> sendTimes = new HashMap<>();

    private record Ack(Duration time, TopicPartition partition, long offset) {}

    LossWindows(int successor) {
        this.successor = successor;
    }

    void onAck(RecordMetadata record) {
        acks.add(new Ack(VirtualTime.now(), new TopicPartition(record.topic(), record.partition()), record.offset()));
    }

    @Override
    public void onReplication(int follower, TopicPartition partition, long endOffset) {
        if (follower == successor) {
            sendTimes.computeIfAbsent(partition, any -> new TreeMap<>()).putIfAbsent(endOffset, VirtualTime.now());
        }
    }

    /** Returns, for each millisecond of a period, the milliseconds since the oldest ack that a crash would lose, or 0 without one. */
    List<Double> sample(Interval period) {
        List<Double> windowsMs = new ArrayList<>();
        int oldest = 0;
        for (Duration crash = period.start(); crash.compareTo(period.end()) < 0; crash = crash.plus(SAMPLE_INTERVAL)) {
            while (oldest < acks.size() && isSent(acks.get(oldest), crash)) {
                oldest++;
            }
            windowsMs.add(oldest == acks.size() ? 0 : Math.max(0, crash.minus(acks.get(oldest).time).toNanos() / 1e6));
        }
        return windowsMs;
    }

    private boolean isSent(Ack ack, Duration time) {
        Map.Entry<Long, Duration> response = sendTimes.getOrDefault(ack.partition, new TreeMap<>()).higherEntry(ack.offset);
        return response != null && response.getValue().compareTo(time) <= 0;
    }
}
