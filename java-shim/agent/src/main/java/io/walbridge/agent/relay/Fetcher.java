// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.relay.PartitionIndex.Plan;

import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BooleanSupplier;

/**
 * The leader's view of a follower's replica fetcher that accepts pointers. Thread-safe.
 *
 * <p>Its stored backlog always fits into one response, so that it reads whole objects; the rest is sent inline. Kafka
 * fills a response partition by partition, so a part of a backlog would need a bucket read for almost every batch.
 */
final class Fetcher {
    /** A read of one partition, from an offset. */
    record Read(Plan plan, long offset) {}

    /** Identifies it in RemoteWalCombinedLogSegmentMetadata.readers. */
    final int id;
    /** The current request, or null if the latest one was not marked. */
    private volatile Object request;
    private volatile long requestedAt;
    /** The size limit of the latest marked request. */
    private int responseBytes = Integer.MAX_VALUE;
    /** The bytes that have been stored for it since its last response. */
    private long backlog;
    private volatile boolean isCatchingUp;
    /** Whether one of the request's partitions has had an upload result or a timeout since it was first read. */
    private volatile boolean hasNews;
    /** The request's partitions that are not being uploaded. */
    private final List<BooleanSupplier> others = new ArrayList<>();
    /** The request's reads, by their records. */
    private final Map<Object, Read> reads = new IdentityHashMap<>();

    Fetcher(int id) {
        this.id = id;
    }

    boolean isServing(Object marked) {
        return request == marked;
    }

    /** @param marked null for a request without the mark */
    synchronized void begin(Object marked, int maxBytes, long now) {
        responseBytes = marked == null ? responseBytes : maxBytes;
        hasNews = false;
        others.clear();
        reads.clear();
        requestedAt = now;
        request = marked;
    }

    /** Whether its latest request was marked, and arrived after the given time. */
    boolean acceptsPointers(long since) {
        return request != null && requestedAt - since > 0;
    }

    /** Returns whether more stored bytes fit into the next response. If not, it starts to catch up. */
    synchronized boolean addBacklog(int bytes) {
        isCatchingUp |= backlog > 0 && backlog + bytes > responseBytes;
        backlog += bytes;
        return !isCatchingUp;
    }

    /** Whether it gets new records inline, and without delay. */
    boolean isCatchingUp() {
        return isCatchingUp;
    }

    /** A response has this many bytes of records. Catching up ends with one that is less than half full. */
    synchronized void served(long bytes) {
        backlog = 0;
        isCatchingUp &= bytes >= responseBytes / 2;
    }

    void wake() {
        hasNews = true;
    }

    /** Adds a partition whose records are never withheld. */
    synchronized void watch(BooleanSupplier isReadable) {
        others.add(isReadable);
    }

    /** Whether the current request may have something to return. Kafka asks after every append, so this is cheap. */
    synchronized boolean isReady() {
        return hasNews || !others.isEmpty() && others.stream().anyMatch(BooleanSupplier::getAsBoolean);
    }

    synchronized void offer(Object records, Read read) {
        reads.put(records, read);
    }

    /** Returns null unless these are the very records that the current request has read. */
    synchronized Read take(Object records) {
        return reads.remove(records);
    }
}
