// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.relay.PartitionIndex.Plan;

import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BooleanSupplier;

/** The leader's view of a follower's replica fetcher that accepts pointers. Thread-safe. */
final class Fetcher {
    /** A read of one partition, from an offset. */
    record Read(Plan plan, long offset) {}

    /** Identifies it in RemoteWalCombinedLogSegmentMetadata.readers. */
    final int id;
    /** The current request, or null if the latest one was not marked. */
    private volatile Object request;
    private volatile long requestedAt;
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
    synchronized void begin(Object marked, long now) {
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
