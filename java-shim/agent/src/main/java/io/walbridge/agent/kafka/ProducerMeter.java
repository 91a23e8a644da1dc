// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import io.walbridge.proto.v1.ProducerTraffic;
import io.walbridge.proto.v1.TrafficReport;

import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongSupplier;
import java.util.function.Predicate;

/**
 * Measures the acks=all producers of one network thread, by connection (ADR 25). Topics are identified by name or by
 * Uuid. Thread-safe; only that thread and the traffic reporter contend for the lock.
 */
final class ProducerMeter {
    /** Beyond these limits, topics are reported as unmeasured, which keeps them direct. */
    static final int MAX_CONNECTIONS = 1024;
    static final int MAX_TOPICS_PER_CONNECTION = 64;
    static final int MAX_REPORTED = 4096;
    /** A topic is reported for this long after its last request. A connection expires with its last topic. */
    static final Duration EXPIRY = Duration.ofMinutes(1);

    private static final int MAX_UNMEASURED_TOPICS = 4096;
    private static final int MAX_CLIENT_ID_LENGTH = 64;
    /** Partitions share this many counters. As many batches of 16 KiB fill Kafka's default max.request.size. */
    private static final int PARTITION_COUNTERS = 64;
    private static final AtomicLong IDS = new AtomicLong();

    private final LongSupplier clock;
    private final Map<String, Connection> connections = new HashMap<>();
    private final Set<Object> unmeasuredTopics = new HashSet<>();
    /** Boxed once per report, so that requests do not allocate. */
    private Long sampledAt;

    private static final class Connection {
        final long id = IDS.incrementAndGet();
        /** The value of {@link #sampledAt} at each topic's last request. */
        final Map<Object, Long> topics = new HashMap<>();
        final long[] partitionBytes = new long[PARTITION_COUNTERS];
        String clientId;
        long advancedAt;
        long throttledUntil;
        long busyNanos;
        long requestNanos;
        int requests;
        int busyPeriods;
        int inFlight;
        int maxInFlight;
        int batches;
        int maxBatchBytes;
        boolean multiPartition;
        boolean transactional;
        boolean hadUnreadBytes;
        boolean unmeasured;
        boolean closed;

        void advance(long now) {
            busyNanos += inFlight > 0 ? now - advancedAt : 0;
            requestNanos += inFlight * (now - advancedAt);
            advancedAt = now;
        }

        /** Returns the measurements, and starts the next interval. */
        ProducerTraffic.Builder sample(long now) {
            advance(now);
            ProducerTraffic.Builder traffic = ProducerTraffic.newBuilder().setId(id).setClientId(clientId)
                    .setRequests(requests).setBytes(Arrays.stream(partitionBytes).sum())
                    .setMaxPartitionBytes(Arrays.stream(partitionBytes).max().orElseThrow())
                    .setBusyMicros(TimeUnit.NANOSECONDS.toMicros(busyNanos))
                    .setRequestMicros(TimeUnit.NANOSECONDS.toMicros(requestNanos)).setBusyPeriods(busyPeriods)
                    .setMaxInFlight(maxInFlight).setMaxBatchBytes(maxBatchBytes).setMultiPartition(multiPartition)
                    .setTransactional(transactional).setThrottled(now - throttledUntil < 0).setClosed(closed);
            Arrays.fill(partitionBytes, 0);
            busyNanos = 0;
            requestNanos = 0;
            requests = 0;
            busyPeriods = 0;
            return traffic;
        }
    }

    /** @param clock returns nanoseconds, like System.nanoTime */
    ProducerMeter(LongSupplier clock) {
        this.clock = clock;
        sampledAt = clock.getAsLong();
    }

    /** An acks=all request was read. The caller then passes each of its batches to {@link #batch}. */
    synchronized void received(String connectionId, String clientId, boolean transactional) {
        long now = clock.getAsLong();
        Connection connection = connections.get(connectionId);
        if (connection == null) {
            if (connections.size() >= MAX_CONNECTIONS) {
                return;
            }
            connection = new Connection();
            String name = Objects.requireNonNullElse(clientId, "");
            connection.clientId = name.substring(0, Math.min(name.length(), MAX_CLIENT_ID_LENGTH));
            connection.throttledUntil = now;
            connections.put(connectionId, connection);
        }
        connection.advance(now);
        connection.requests++;
        if (connection.inFlight++ == 0) {
            connection.busyPeriods++;
        }
        int seenInFlight = Math.max(connection.inFlight, connection.hadUnreadBytes ? 2 : 1);
        connection.maxInFlight = Math.max(connection.maxInFlight, seenInFlight);
        connection.transactional |= transactional;
        connection.batches = 0;
    }

    /** Counts the records for one partition of the connection's last request. */
    synchronized void batch(String connectionId, Object topic, int partition, int bytes) {
        Connection connection = connections.get(connectionId);
        if (connection == null) {
            addUnmeasured(topic);
            return;
        }
        if (connection.topics.size() < MAX_TOPICS_PER_CONNECTION || connection.topics.containsKey(topic)) {
            connection.topics.put(topic, sampledAt);
        } else {
            connection.unmeasured = true;
            addUnmeasured(topic);
        }
        connection.partitionBytes[Math.floorMod(topic.hashCode() + partition, PARTITION_COUNTERS)] += bytes;
        connection.maxBatchBytes = Math.max(connection.maxBatchBytes, bytes);
        connection.multiPartition |= ++connection.batches > 1;
    }

    private void addUnmeasured(Object topic) {
        if (unmeasuredTopics.size() < MAX_UNMEASURED_TOPICS) {
            unmeasuredTopics.add(topic);
        }
    }

    /** Any other request was read. */
    synchronized void receivedOther(String connectionId) {
        Connection connection = connections.get(connectionId);
        if (connection != null) {
            connection.hadUnreadBytes = false;
        }
    }

    /**
     * A response is about to be sent. Without pipelining the broker reads one request at a time, so unread bytes are
     * the only evidence that a client has several in flight.
     */
    synchronized void responding(String connectionId, Predicate<String> hasUnreadBytes) {
        Connection connection = connections.get(connectionId);
        if (connection != null && connection.inFlight == 1 && connection.maxInFlight == 1) {
            connection.hadUnreadBytes = hasUnreadBytes.test(connectionId);
        }
    }

    /** A response of any type was sent. Only a connection's last pending request can be an unmeasured one. */
    synchronized void responseSent(String connectionId) {
        Connection connection = connections.get(connectionId);
        if (connection != null && connection.inFlight > 0) {
            connection.advance(clock.getAsLong());
            connection.inFlight--;
        }
    }

    /** Throttling has started or ended. */
    synchronized void throttled(String connectionId) {
        Connection connection = connections.get(connectionId);
        if (connection != null) {
            connection.throttledUntil = clock.getAsLong() + PipelinedConnection.THROTTLE_COOLDOWN.toNanos();
        }
    }

    /** Marks the connections that no longer exist. They are reported once more. */
    synchronized void markClosed(Predicate<String> exists) {
        connections.forEach((id, connection) -> connection.closed |= !exists.test(id));
    }

    synchronized void clear() {
        connections.clear();
        unmeasuredTopics.clear();
        sampledAt = clock.getAsLong();
    }

    /**
     * Adds the traffic since the previous call to the report.
     *
     * @param indexes the position of each topic in the report, by name and by Uuid
     */
    synchronized void sample(TrafficReport.Builder report, Map<Object, Integer> indexes) {
        long now = clock.getAsLong();
        sampledAt = now;
        Set<Object> unmeasured = new HashSet<>(
                unmeasuredTopics.size() < MAX_UNMEASURED_TOPICS ? unmeasuredTopics : indexes.keySet());
        unmeasuredTopics.clear();
        for (Connection connection : connections.values()) {
            connection.topics.values().removeIf(writtenAt -> now - writtenAt > EXPIRY.toNanos());
            ProducerTraffic.Builder traffic = connection.sample(now);
            connection.topics.keySet().stream().map(indexes::get).filter(Objects::nonNull).forEach(traffic::addTopics);
            if (connection.unmeasured || report.getProducersCount() >= MAX_REPORTED) {
                unmeasured.addAll(connection.topics.keySet());
            } else if (traffic.getTopicsCount() > 0) {
                report.addProducers(traffic);
            }
            connection.unmeasured &= connection.topics.size() >= MAX_TOPICS_PER_CONNECTION;
        }
        connections.values().removeIf(connection -> connection.closed || connection.topics.isEmpty());
        unmeasured.stream().map(indexes::get).filter(Objects::nonNull)
                .forEach(index -> report.getTopicsBuilder(index).setUnmeasuredProducers(true));
    }
}
