// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.relay.PartitionIndex.Plan;

import java.util.ArrayList;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BooleanSupplier;

/**
 * The leader's view of one replica fetcher thread of a follower. The fetcher has sent at least one <em>marked</em> request, which
 * is a Fetch request that accepts pointers. Thread-safe.
 *
 * <p>The fetcher's <em>backlog</em> is what has been stored for it since its last response. The backlog always fits into one
 * response, so that the fetcher reads whole objects. Kafka fills a response partition by partition, so a part of a backlog would
 * need a bucket read for almost every batch. A fetcher whose backlog would grow beyond one response is <em>catching up</em>, and
 * gets further records inline.
 */
final class RemoteFetcher {
    /** The plan with which Kafka has read one partition, and the offset at which the read began. */
    record Read(Plan plan, long fetchOffset) {}

    /** Identifies this fetcher in RemoteWalCombinedLogSegmentMetadata.readers. It is unique within this broker. */
    final int id;

    /** The fetcher's latest request, or null if that request was not marked. */
    private volatile Object currentRequest;
    private volatile long requestedAt;
    /** Whether the current request may find records that are no longer withheld. */
    private volatile boolean hasReleasedRecords;
    private volatile boolean isCatchingUp;

    // The remaining fields are guarded by this.
    /** The size limit of the latest marked request. */
    private int maxResponseBytes = Integer.MAX_VALUE;
    private long backlogBytes;
    /** For each partition of the current request that is not being uploaded: whether Kafka would return records or an error. */
    private final List<BooleanSupplier> untrackedPartitions = new ArrayList<>();
    /** The reads of the current request, by the identity of the records that each read returned. */
    private final Map<Object, Read> reads = new IdentityHashMap<>();

    RemoteFetcher(int id) {
        this.id = id;
    }

    boolean isCurrentRequest(Object request) {
        return currentRequest == request;
    }

    synchronized void beginMarkedRequest(Object request, int maxBytes, long now) {
        maxResponseBytes = maxBytes;
        replaceRequest(request, now);
    }

    synchronized void beginUnmarkedRequest(long now) {
        replaceRequest(null, now);
    }

    private void replaceRequest(Object request, long now) {
        hasReleasedRecords = false;
        untrackedPartitions.clear();
        reads.clear();
        requestedAt = now;
        currentRequest = request; // Last, because other threads read this field first and without the lock.
    }

    /** Whether the fetcher's latest request was marked, and arrived after the given time. */
    boolean acceptsPointers(long since) {
        return currentRequest != null && requestedAt - since > 0;
    }

    /**
     * Adds newly stored bytes to the backlog, and returns whether the fetcher gets pointers to them. If they do not fit into the
     * next response, the fetcher starts to catch up. The first bytes of a backlog always fit.
     */
    synchronized boolean addBacklog(int bytes) {
        boolean overflows = backlogBytes > 0 && backlogBytes + bytes > maxResponseBytes;
        if (overflows) {
            isCatchingUp = true;
        }
        backlogBytes += bytes;
        return !isCatchingUp;
    }

    /** Whether the fetcher gets new records inline, and without waiting for their upload. */
    boolean isCatchingUp() {
        return isCatchingUp;
    }

    /** Records a response with this many bytes of records. A response that is less than half full ends the catching up. */
    synchronized void recordResponse(long recordBytes) {
        backlogBytes = 0;
        if (recordBytes < maxResponseBytes / 2) {
            isCatchingUp = false;
        }
    }

    /** Records that a partition of the current request has had an upload result or a timeout, or withholds nothing. */
    void markReleased() {
        hasReleasedRecords = true;
    }

    /** Adds a partition of the current request whose records are never withheld, because it is not being uploaded. */
    synchronized void watchUntrackedPartition(BooleanSupplier isReadable) {
        untrackedPartitions.add(isReadable);
    }

    /** Whether the current request may have something to return. Kafka checks this after every append, so it must be cheap. */
    synchronized boolean mayHaveRecords() {
        if (hasReleasedRecords) {
            return true;
        }
        return !untrackedPartitions.isEmpty() && untrackedPartitions.stream().anyMatch(BooleanSupplier::getAsBoolean);
    }

    synchronized void rememberRead(Object records, Read read) {
        reads.put(records, read);
    }

    /**
     * Removes and returns the read that produced a records object. Returns null unless the current request has read that very
     * object, so that no other response can receive its pointers.
     */
    synchronized Read takeRead(Object records) {
        return reads.remove(records);
    }
}
