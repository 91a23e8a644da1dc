// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.proto.v1.Producer;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import java.util.function.Predicate;

/**
 * Decides which client connections have headroom: their acks=all requests keep their rate at the relay's latency
 * (ADR 20). Only appended records count, so a client without authorization has no effect. Thread-safe.
 */
public final class ProducerMeter {
    /** A connection is latency-bound from this fraction of what it may have in flight. */
    static final double MAX_LOAD = 0.5;
    /** A client that overlaps requests is assumed to have the Java client's defaults, for each partition. */
    private static final int WINDOW = 5;
    private static final int BATCH_BYTES = 16 << 10;
    /**
     * One that never has may wait for several leaders in turn. Assuming more of them would protect asynchronous clients
     * that are too slow ever to overlap.
     */
    private static final int MAX_LEADERS = 3;
    /** The first interval with requests is incomplete. A verdict needs two more. */
    private static final int MIN_INTERVALS = 3;
    /** The weight of the latest interval in the moving averages. Idle ones do not count, so a pause changes no verdict. */
    private static final double WEIGHT = 0.3;
    /** Partitions share this many counters. As many batches of 16 KiB fill Kafka's default max.request.size. */
    private static final int PARTITION_COUNTERS = 64;

    // The limits of a report.
    private static final Duration MAX_IDLE = Duration.ofSeconds(10);
    private static final int MAX_PRODUCERS = 100;
    private static final int MAX_TOPICS = 16;
    private static final int MAX_CLIENT_ID_LENGTH = 64;

    private final LongSupplier clock;
    /** The open connections that have sent an acks=all request, by id. */
    private final Map<String, Connection> connections = new ConcurrentHashMap<>();
    private long sampledAt;

    /**
     * What the meter needs to know about a topic.
     *
     * @param share the fraction of its partitions that this broker leads
     */
    public record Topic(String name, boolean isAutomatic, double share) {}

    /** Guarded by its own monitor. */
    private static final class Connection {
        final Thread networkThread = Thread.currentThread();
        final Producer.Builder producer = Producer.newBuilder();
        final Set<String> topics = new TreeSet<>();
        final long[] partitionBytes = new long[PARTITION_COUNTERS];
        boolean hasHeadroom;
        boolean hasOverlapped;
        boolean hadUnreadBytes;
        long throttledUntil;
        /** The end of its last interval with requests. */
        long activeAt;
        int correlationId;
        int intervals;
        int requests;
        int inFlight;
        /** The time that requests have spent in flight during this interval, up to advancedAt. */
        long requestNanos;
        long advancedAt;
        double meanInFlight;
        double share;

        void advance(long now) {
            requestNanos += inFlight * (now - advancedAt);
            advancedAt = now;
        }

        void endInterval(long start, Duration relayLatency, long now) {
            advance(now);
            if (requests > 0) {
                // A single request says only that the rate is below one per interval.
                double seconds = Math.max(1, now - (requests == 1 && intervals > 0 ? activeAt : start)) / 1e9;
                activeAt = now;
                double weight = Math.max(WEIGHT, 1.0 / Math.max(1, intervals++));
                Producer.Builder p = producer;
                p.setRequestsPerSecond(average(p.getRequestsPerSecond(), requests / seconds, weight));
                p.setBytesPerSecond(average(p.getBytesPerSecond(), Arrays.stream(partitionBytes).sum() / seconds, weight));
                p.setPartitionBytesPerSecond(average(p.getPartitionBytesPerSecond(),
                        Arrays.stream(partitionBytes).max().orElseThrow() / seconds, weight));
                meanInFlight = average(meanInFlight, requestNanos / 1e9 / seconds, weight);
                p.setLatencySeconds(Math.max(meanInFlight / p.getRequestsPerSecond(), relayLatency.toNanos() / 1e9));
                p.setThrottled(now - throttledUntil < 0);
                boolean isPipelined = !p.getTransactional() && !p.getThrottled();
                p.setWindow(!isPipelined ? 1 : hasOverlapped ? WINDOW : Math.max(share, 1.0 / MAX_LEADERS));
                p.setLoad(load(p.build()));
                hasHeadroom = intervals >= MIN_INTERVALS && !p.getTransactional() && p.getLoad() < MAX_LOAD;
                Arrays.fill(partitionBytes, 0);
                requests = 0;
            }
            requestNanos = 0;
        }

        boolean needsAttention(long now) {
            return intervals >= MIN_INTERVALS && now - activeAt < MAX_IDLE.toNanos()
                    && (producer.getLoad() >= MAX_LOAD || producer.getTransactional() && producer.getProtected());
        }
    }

    /** @param clock returns nanoseconds, like System.nanoTime */
    ProducerMeter(LongSupplier clock) {
        this.clock = clock;
        sampledAt = clock.getAsLong();
    }

    private static double average(double mean, double sample, double weight) {
        return mean + weight * (sample - mean);
    }

    /**
     * Returns the fraction of its capacity that a connection needs: by Little's law, its rate times the latency, divided
     * by what it may have in flight. A full window makes batches grow, unless the client waits for each response.
     */
    static double load(Producer p) {
        double requests = p.getWindow() <= 1 ? p.getRequestsPerSecond()
                : p.getPartitionBytesPerSecond() / Math.max(p.getMaxBatchBytes(), BATCH_BYTES);
        double pipeline = Math.max(p.getRequestsPerSecond() / PipelinedConnection.MAX_REQUESTS,
                p.getBytesPerSecond() / PipelinedConnection.MAX_BYTES);
        return p.getLatencySeconds() * Math.max(requests / p.getWindow(), pipeline);
    }

    /** The connection's network thread has read an acks=all request. */
    void received(String connectionId, String clientId, boolean transactional) {
        long now = clock.getAsLong();
        Connection connection = connections.computeIfAbsent(connectionId, any -> {
            Connection created = new Connection();
            String name = Objects.requireNonNullElse(clientId, "");
            created.producer.setClientId(name.substring(0, Math.min(name.length(), MAX_CLIENT_ID_LENGTH)));
            created.throttledUntil = now;
            return created;
        });
        synchronized (connection) {
            connection.advance(now);
            connection.hasOverlapped |= ++connection.inFlight > 1 || connection.hadUnreadBytes;
            connection.producer.setTransactional(transactional);
        }
    }

    /** It has read any other request. */
    void receivedOther(String connectionId) {
        update(connectionId, connection -> connection.hadUnreadBytes = false);
    }

    /** Counts a batch of a request, and returns whether the connection has headroom. */
    boolean appended(String connectionId, int correlationId, Topic topic, int partition, int bytes) {
        Connection connection = connections.get(connectionId);
        if (connection == null) {
            return false;
        }
        synchronized (connection) {
            if (connection.requests == 0 || connection.correlationId != correlationId) {
                connection.requests++;
                connection.correlationId = correlationId;
            }
            connection.partitionBytes[Math.floorMod(topic.name.hashCode() + partition, PARTITION_COUNTERS)] += bytes;
            Producer.Builder producer = connection.producer;
            producer.setMaxBatchBytes(Math.max(producer.getMaxBatchBytes(), bytes)).setProtected(topic.isAutomatic);
            connection.share = topic.share;
            if (connection.topics.size() < MAX_TOPICS) {
                connection.topics.add(topic.name);
            }
            return connection.hasHeadroom;
        }
    }

    /**
     * A response is about to be sent. Without pipelining the broker reads one request at a time, so unread bytes are
     * the only evidence that a client has several in flight.
     */
    void responding(String connectionId, Predicate<String> hasUnreadBytes) {
        update(connectionId, c -> c.hadUnreadBytes = !c.hasOverlapped && c.inFlight == 1 && hasUnreadBytes.test(connectionId));
    }

    /** A response of any type was sent. Only a connection's last pending request can be an unmeasured one. */
    void responseSent(String connectionId) {
        update(connectionId, connection -> {
            connection.advance(clock.getAsLong());
            connection.inFlight = Math.max(0, connection.inFlight - 1);
        });
    }

    /** Throttling has started or ended. */
    void throttled(String connectionId) {
        update(connectionId, c -> c.throttledUntil = clock.getAsLong() + PipelinedConnection.THROTTLE_COOLDOWN.toNanos());
    }

    private void update(String connectionId, Consumer<Connection> change) {
        Connection connection = connections.get(connectionId);
        if (connection != null) {
            synchronized (connection) {
                change.accept(connection);
            }
        }
    }

    /** Forgets the closed connections of the calling network thread, and those of threads that have ended. */
    void removeClosed(Predicate<String> exists) {
        connections.entrySet().removeIf(entry -> entry.getValue().networkThread == Thread.currentThread()
                ? !exists.test(entry.getKey()) : !entry.getValue().networkThread.isAlive());
    }

    /** Forgets all connections, and starts an interval. For the thread that calls {@link #sample}. */
    void clear() {
        connections.clear();
        sampledAt = clock.getAsLong();
    }

    /** Ends the interval, updates the verdicts, and returns the busiest connections without headroom. For one thread. */
    List<Producer> sample(Duration relayLatency) {
        long start = sampledAt;
        sampledAt = clock.getAsLong();
        List<Producer> producers = new ArrayList<>();
        for (Connection connection : connections.values()) {
            synchronized (connection) {
                connection.endInterval(start, relayLatency, clock.getAsLong());
                if (connection.needsAttention(sampledAt)) {
                    producers.add(connection.producer.clone().addAllTopics(connection.topics).build());
                }
            }
        }
        return producers.stream().sorted(Comparator.comparing(Producer::getBytesPerSecond).reversed())
                .limit(MAX_PRODUCERS).toList();
    }
}
