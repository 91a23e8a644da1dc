// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.ledger.Counter;
import io.walbridge.agent.ledger.Entry;
import io.walbridge.agent.ledger.Key;
import io.walbridge.agent.ledger.Ledger;
import io.walbridge.agent.relay.PartitionIndex.Plan;
import io.walbridge.agent.relay.PartitionIndex.Run;
import io.walbridge.agent.relay.hooks.FollowerFetches;
import io.walbridge.proto.v1.FetchRequestTag;
import io.walbridge.proto.v1.FetchResponseTag;
import io.walbridge.proto.v1.FollowerTraffic;
import io.walbridge.proto.v1.Routes;
import org.apache.kafka.common.Uuid;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.function.LongSupplier;

/**
 * Serves the followers of the partitions that this broker leads. Thread-safe, and no method blocks.
 *
 * <p>A Fetch request is <em>tagged</em> if it has the agent's tagged field, which only a follower with the relay enabled
 * adds. A request is <em>marked</em> if it also accepts pointers in place of records. This class decides how much of the log a
 * marked request reads, and replaces the stored records in its response with pointers. It sends each follower its routes in the
 * response to a tagged request.
 *
 * <p>This class also counts the record bytes of those responses in the ledger, because only it knows whether they were sent as
 * pointers, inline or directly. The accounting counts the record bytes of all other responses.
 */
final class Followers implements FollowerFetches {
    /** How long after its last fetch a follower still appears in the reports to the daemon. */
    private static final Duration REPORT_TTL = Duration.ofSeconds(5);
    private static final VersionedRoutes NO_ROUTES = new VersionedRoutes(Routes.getDefaultInstance(), 0);

    private final UploadIndex index;
    private final Ledger ledger;
    private final long readerTimeoutNanos;
    private final long maxLagNanos;
    private final LongSupplier nanoClock;
    /** The last {@link RemoteFetcher#id} that was assigned. */
    private final AtomicInteger lastFetcherId = new AtomicInteger();
    /** The followers, by broker id. */
    private final Map<Integer, Follower> followers = new ConcurrentHashMap<>();
    /** The routes of each follower that has a relayed topic, by broker id. */
    private volatile Map<Integer, VersionedRoutes> routes = Map.of();

    /** A follower's routes. Each request has the version that the follower knows, so the routes are sent only after a change. */
    private record VersionedRoutes(Routes routes, long version) {
        static VersionedRoutes withNewVersion(Routes routes) {
            // Setting a bit avoids 0, which is the version of NO_ROUTES.
            return new VersionedRoutes(routes, ThreadLocalRandom.current().nextLong() | 1);
        }
    }

    /**
     * Another broker that fetches from this broker.
     *
     * @param fetchers its replica fetchers that have sent a marked request, by client id
     */
    private record Follower(int id, FollowerSession session, Map<String, RemoteFetcher> fetchers) {
        Follower(int id) {
            this(id, new FollowerSession(), new ConcurrentHashMap<>());
        }

        /** Counts the fetchers whose latest request was marked, and arrived after the given time. */
        int countRelayedFetchers(long since) {
            int count = 0;
            for (RemoteFetcher fetcher : fetchers.values()) {
                if (fetcher.acceptsPointers(since)) {
                    count++;
                }
            }
            return count;
        }
    }

    /** Applies a plan to Kafka's read of one partition, and remembers the records that the read returns. */
    private record PlannedRead(RemoteFetcher fetcher, Plan plan, long fetchOffset) implements Offer {
        @Override
        public int readBytes(int maxBytes) {
            return plan.readBytes(maxBytes);
        }

        @Override
        public long endOffset(long logEndOffset) {
            return Math.min(plan.endOffset(), logEndOffset);
        }

        @Override
        public void onRead(Object records) {
            fetcher.rememberRead(records, new RemoteFetcher.Read(plan, fetchOffset));
        }
    }

    /**
     * @param readerTimeout how long after its last marked request a fetcher still counts as relayed, and how long a follower
     *     that fetches without tags still counts as having the relay enabled
     * @param maxLag how long a follower may stay in the ISR without fetching; its topics stay relayed that long
     */
    Followers(UploadIndex index, Ledger ledger, Duration readerTimeout, Duration maxLag, LongSupplier nanoClock) {
        this.index = index;
        this.ledger = ledger;
        this.readerTimeoutNanos = readerTimeout.toNanos();
        this.maxLagNanos = maxLag.toNanos();
        this.nanoClock = nanoClock;
    }

    /** Replaces all routes. A follower that is not in the map has none. Only the router's thread calls it. */
    void setRoutes(Map<Integer, Routes> byFollower) {
        Map<Integer, VersionedRoutes> updated = new HashMap<>();
        byFollower.forEach((followerId, wanted) -> {
            VersionedRoutes current = routes.getOrDefault(followerId, NO_ROUTES);
            boolean isUnchanged = current.routes.equals(wanted);
            updated.put(followerId, isUnchanged ? current : VersionedRoutes.withNewVersion(wanted));
        });
        routes = updated;
    }

    /** Returns the ids of the followers that have fetched recently, and that have the relay enabled. */
    Set<Integer> withRelayEnabled() {
        Set<Integer> ids = new HashSet<>();
        for (Follower follower : followers.values()) {
            if (follower.session.hasRelayEnabled()) {
                ids.add(follower.id);
            }
        }
        return ids;
    }

    /** Whether any replica fetcher of any follower currently accepts pointers. */
    boolean hasRelayedFetcher() {
        long since = nanoClock.getAsLong() - readerTimeoutNanos;
        return followers.values().stream().anyMatch(follower -> follower.countRelayedFetchers(since) > 0);
    }

    /** Returns each follower's traffic since the previous call, and forgets the followers that have stopped fetching. */
    List<FollowerTraffic> drainTraffic(Function<Uuid, String> topicNames) {
        long now = nanoClock.getAsLong();
        Map<Integer, ServedTraffic> served = ServedTraffic.byFollower(ledger.drainReplication());
        List<FollowerTraffic> reports = new ArrayList<>();
        for (Follower follower : followers.values()) {
            int relayedFetchers = follower.countRelayedFetchers(now - readerTimeoutNanos);
            if (follower.session.hasFetchedSince(now - REPORT_TTL.toNanos())) {
                FollowerTraffic.Builder report = follower.session.drainReport()
                        .setBrokerId(follower.id)
                        .setFetchers(relayedFetchers);
                served.getOrDefault(follower.id, new ServedTraffic()).addTo(report, topicNames);
                reports.add(report.build());
            } else if (relayedFetchers == 0 && !follower.session.hasFetchedSince(now - maxLagNanos)) {
                followers.remove(follower.id);
            }
        }
        return reports;
    }

    private Follower followerOf(FetcherId fetcherId) {
        return followers.computeIfAbsent(fetcherId.follower(), Follower::new);
    }

    @Override
    public Offer offer(FetcherId fetcherId, Object request, boolean isFirstRead, int maxResponseBytes, Position position,
            LongSupplier logEndOffset) {
        Follower follower = followerOf(fetcherId);
        RemoteFetcher fetcher = follower.fetchers.computeIfAbsent(fetcherId.clientId(),
                clientId -> new RemoteFetcher(lastFetcherId.incrementAndGet()));
        if (!fetcher.isCurrentRequest(request)) {
            if (!isFirstRead) {
                return null; // The request comes from the purgatory, and the fetcher has sent a newer request meanwhile.
            }
            long now = nanoClock.getAsLong();
            fetcher.beginMarkedRequest(request, maxResponseBytes, now);
            // A fetcher does not mark the request that follows a failed bucket read. This request is marked, so the fetcher
            // has read the records behind its previous pointers.
            confirmPointers(follower, fetcher, now);
        }

        Plan plan = index.plan(follower.id, fetcher, position, maxResponseBytes, logEndOffset);
        if (plan == null) {
            // At any other log end offset, Kafka would return records or an error.
            fetcher.watchUntrackedPartition(() -> logEndOffset.getAsLong() != position.offset());
            return null;
        }
        if (!plan.withholdsRecords()) {
            // The request can still enter the purgatory, for replica.fetch.min.bytes or a throttle. Kafka decides when it leaves.
            fetcher.markReleased();
        }
        return new PlannedRead(fetcher, plan, position.offset());
    }

    @Override
    public boolean mustWait(FetcherId fetcherId, Object request) {
        RemoteFetcher fetcher = followerOf(fetcherId).fetchers.get(fetcherId.clientId());
        if (fetcher == null || !fetcher.isCurrentRequest(request)) {
            return false;
        }
        return !fetcher.mayHaveRecords() && index.inlineReason() == null;
    }

    @Override
    public FetchResponseTag respond(FetcherId fetcherId, FetchRequestTag requestTag, boolean isMarked, List<Served> partitions) {
        long now = nanoClock.getAsLong();
        Follower follower = followerOf(fetcherId);
        boolean isTagged = requestTag != null;
        if (isTagged) {
            follower.session.recordTaggedFetch(requestTag.getState(), now);
        } else {
            follower.session.recordUntaggedFetch(readerTimeoutNanos, now);
        }

        RemoteFetcher fetcher = follower.fetchers.get(fetcherId.clientId()); // Null if it has never sent a marked request.
        FetchResponseTag.Builder responseTag = FetchResponseTag.newBuilder();
        if (fetcher != null && isTagged && isMarked) {
            addPointers(responseTag, follower, fetcher, partitions, now);
        } else {
            serveWithoutPointers(follower, fetcher, requestTag, partitions, now);
        }
        if (fetcher != null) {
            fetcher.recordResponse(totalBytes(partitions));
        }
        if (!isTagged) {
            return null;
        }

        VersionedRoutes current = routes.getOrDefault(follower.id, NO_ROUTES);
        if (current.version != requestTag.getRoutesVersion()) {
            responseTag.setRoutes(current.routes).setRoutesVersion(current.version);
        }
        return responseTag.build();
    }

    private static long totalBytes(List<Served> partitions) {
        long bytes = 0;
        for (Served partition : partitions) {
            bytes += partition.bytes();
        }
        return bytes;
    }

    /**
     * Handles a request that does not accept pointers. A direct fetcher sends such requests, and so does a relayed fetcher after a
     * failed read or during a fallback.
     *
     * @param fetcher null if it has never sent a marked request
     * @param requestTag null if the request has no tag; the accounting then counts the records
     */
    private void serveWithoutPointers(Follower follower, RemoteFetcher fetcher, FetchRequestTag requestTag,
            List<Served> partitions, long now) {
        boolean hasReadFailed = requestTag != null && requestTag.getReadFailed();
        if (fetcher != null) {
            fetcher.beginUnmarkedRequest(now);
            if (hasReadFailed) {
                follower.session.discardPointers(fetcher);
            } else {
                confirmPointers(follower, fetcher, now);
            }
        }
        if (requestTag == null) {
            return;
        }
        for (Served partition : partitions) {
            Key key = hasReadFailed
                    ? Key.Follower.inline(follower.id, partition.topicId(), Reasons.READ_FAILED)
                    : Key.Follower.direct(follower.id, partition.topicId());
            ledger.entry(key).add(Counter.BYTES, partition.bytes());
        }
    }

    /** Counts the records behind the previous response's pointers as delivered, because the new request reports no failure. */
    private void confirmPointers(Follower follower, RemoteFetcher fetcher, long now) {
        Map<Uuid, Long> readBytesByTopic = follower.session.confirmPointers(fetcher, now);
        readBytesByTopic.forEach((topicId, bytes) -> {
            Entry entry = ledger.entry(Key.Follower.stored(follower.id, topicId));
            entry.add(Counter.CONFIRMED_BYTES, bytes);
        });
    }

    /** Adds pointers for the partitions whose records are stored, and counts the records of the other partitions as inline. */
    private void addPointers(FetchResponseTag.Builder responseTag, Follower follower, RemoteFetcher fetcher,
            List<Served> partitions, long now) {
        Pointers pointers = new Pointers(responseTag);
        Map<Uuid, Long> storedBytesByTopic = new HashMap<>();
        for (Served partition : partitions) {
            RemoteFetcher.Read read = fetcher.takeRead(partition.records());
            if (read == null) {
                countInline(follower, partition, Reasons.POLICY);
                continue;
            }
            List<Run> storedRuns = read.plan().storedRuns(partition.bytes());
            if (storedRuns.isEmpty()) {
                countInline(follower, partition, read.plan().inlineReason());
            }
            for (Run run : storedRuns) {
                pointers.add(partition.index(), run, fetcher.id, read.fetchOffset());
                storedBytesByTopic.merge(partition.topicId(), (long) run.size(), Long::sum);
            }
        }
        if (!storedBytesByTopic.isEmpty()) {
            countStored(follower, storedBytesByTopic, responseTag.build().getSerializedSize());
            follower.session.recordPointers(fetcher, storedBytesByTopic, now);
        }
    }

    private void countInline(Follower follower, Served partition, String reason) {
        Entry entry = ledger.entry(Key.Follower.inline(follower.id, partition.topicId(), reason));
        entry.add(Counter.BYTES, partition.bytes());
    }

    /** Counts the record bytes that pointers have replaced. The topics share the size of the pointers equally. */
    private void countStored(Follower follower, Map<Uuid, Long> storedBytesByTopic, int pointerBytes) {
        int pointerBytesPerTopic = pointerBytes / storedBytesByTopic.size();
        storedBytesByTopic.forEach((topicId, bytes) -> {
            Entry entry = ledger.entry(Key.Follower.stored(follower.id, topicId));
            entry.add(Counter.AVOIDED_BYTES, bytes);
            entry.add(Counter.PROTOCOL_BYTES, pointerBytesPerTopic);
        });
    }
}
