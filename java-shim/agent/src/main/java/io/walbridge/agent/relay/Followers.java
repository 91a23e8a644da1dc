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
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import java.util.function.LongSupplier;
import java.util.stream.Collectors;

/**
 * Serves the followers of this broker's partitions with routes and pointers. It enters the records of every response that
 * it tags in the ledger, with their path. The accounting enters those of all other responses.
 */
final class Followers implements FollowerFetches {
    /** How long a follower is reported after its last fetch. */
    private static final Duration REPORT_TTL = Duration.ofSeconds(5);
    private static final VersionedRoutes NO_ROUTES = new VersionedRoutes(Routes.getDefaultInstance(), 0);

    private final UploadIndex index;
    private final Ledger ledger;
    private final long readerTimeoutNanos;
    private final long maxLagNanos;
    private final LongSupplier nanoClock;
    private final AtomicInteger fetcherIds = new AtomicInteger();
    private final Map<Integer, Follower> followers = new ConcurrentHashMap<>();
    private volatile Map<Integer, VersionedRoutes> routes = Map.of();

    private record VersionedRoutes(Routes routes, long version) {}

    /** @param fetchers by client id */
    private record Follower(int id, FollowerSession session, Map<String, Fetcher> fetchers) {}

    private record PlannedRead(Fetcher fetcher, Plan plan, long offset) implements Offer {
        @Override
        public int readBytes(int maxBytes) {
            return plan.readBytes(maxBytes);
        }

        @Override
        public long endOffset(long logEndOffset) {
            return Math.min(plan.endOffset(), logEndOffset);
        }

        @Override
        public void read(Object records) {
            fetcher.offer(records, new Fetcher.Read(plan, offset));
        }
    }

    /**
     * @param readerTimeout how long a fetcher counts as relayed after its last request
     * @param maxLag how long a follower may stay in the ISR without fetching; its topics stay relayed that long
     */
    Followers(UploadIndex index, Ledger ledger, Duration readerTimeout, Duration maxLag, LongSupplier nanoClock) {
        maxLagNanos = maxLag.toNanos();
        this.index = index;
        this.ledger = ledger;
        this.nanoClock = nanoClock;
        readerTimeoutNanos = readerTimeout.toNanos();
    }

    /** Sets the routes of each follower. The others have none. For one thread. */
    void setRoutes(Map<Integer, Routes> byFollower) {
        Map<Integer, VersionedRoutes> next = new HashMap<>();
        byFollower.forEach((id, wanted) -> {
            VersionedRoutes current = routes.getOrDefault(id, NO_ROUTES);
            next.put(id, current.routes.equals(wanted) ? current
                    : new VersionedRoutes(wanted, ThreadLocalRandom.current().nextLong() | 1));
        });
        routes = next;
    }

    /** Returns the ids of the followers that have fetched recently, with the relay enabled. */
    Set<Integer> withRelayEnabled() {
        return followers.entrySet().stream().filter(follower -> follower.getValue().session.isEnabled())
                .map(Map.Entry::getKey).collect(Collectors.toSet());
    }

    /** Whether a replica fetcher accepts pointers. */
    boolean anyRelayed() {
        long since = nanoClock.getAsLong() - readerTimeoutNanos;
        return followers.values().stream().flatMap(follower -> follower.fetchers.values().stream())
                .anyMatch(fetcher -> fetcher.acceptsPointers(since));
    }

    /** Returns the traffic since the previous call, and forgets the followers that have stopped fetching. */
    List<FollowerTraffic> drain(Function<Uuid, String> topicNames) {
        long now = nanoClock.getAsLong();
        Map<Integer, ServedTraffic> served = ServedTraffic.byFollower(ledger.drainReplication());
        List<FollowerTraffic> all = new ArrayList<>();
        followers.forEach((id, follower) -> {
            long fetchers = follower.fetchers.values().stream()
                    .filter(fetcher -> fetcher.acceptsPointers(now - readerTimeoutNanos)).count();
            if (follower.session.isSeenSince(now - REPORT_TTL.toNanos())) {
                FollowerTraffic.Builder report = follower.session.drain().setBrokerId(id).setFetchers((int) fetchers);
                served.getOrDefault(id, new ServedTraffic()).addTo(report, topicNames);
                all.add(report.build());
            } else if (fetchers == 0 && !follower.session.isSeenSince(now - maxLagNanos)) {
                followers.remove(id);
            }
        });
        return all;
    }

    private Follower follower(FetcherId id) {
        return followers.computeIfAbsent(id.follower(),
                any -> new Follower(id.follower(), new FollowerSession(), new ConcurrentHashMap<>()));
    }

    @Override
    public Offer offer(FetcherId id, Object request, boolean isFirstRead, int responseBytes, Position position,
            BooleanSupplier isReadable) {
        Follower follower = follower(id);
        Fetcher fetcher =
                follower.fetchers.computeIfAbsent(id.clientId(), any -> new Fetcher(fetcherIds.incrementAndGet()));
        if (!fetcher.isServing(request)) {
            if (!isFirstRead) {
                return null; // The fetcher has abandoned this request.
            }
            long now = nanoClock.getAsLong();
            fetcher.begin(request, responseBytes, now);
            confirm(follower, fetcher, true, now);
        }
        Plan plan = index.plan(id.follower(), fetcher, position, responseBytes);
        if (plan == null) {
            fetcher.watch(isReadable);
            return null;
        }
        if (plan.inlineReason() != null || !plan.runs().isEmpty()) {
            fetcher.wake(); // It may still wait, for replica.fetch.min.bytes or a throttle.
        }
        return new PlannedRead(fetcher, plan, position.offset());
    }

    @Override
    public boolean mustWait(FetcherId id, Object request) {
        Fetcher fetcher = follower(id).fetchers.get(id.clientId());
        return fetcher != null && fetcher.isServing(request) && !fetcher.isReady() && index.inlineReason() == null;
    }

    @Override
    public FetchResponseTag respond(FetcherId id, FetchRequestTag tag, boolean isMarked, List<Served> partitions) {
        long now = nanoClock.getAsLong();
        Follower follower = follower(id);
        follower.session.seen(tag == null ? null : tag.getState(), now);
        Fetcher fetcher = follower.fetchers.get(id.clientId());
        FetchResponseTag.Builder reply = FetchResponseTag.newBuilder();
        if (fetcher != null && tag != null && isMarked) {
            addPointers(reply, follower, fetcher, partitions, now);
        } else {
            boolean readFailed = tag != null && tag.getReadFailed();
            if (fetcher != null) {
                fetcher.begin(null, 0, now);
                confirm(follower, fetcher, !readFailed, now);
            }
            if (tag != null) {
                countUnmarked(follower, partitions, readFailed);
            }
        }
        if (fetcher != null) {
            fetcher.served(partitions.stream().mapToLong(Served::bytes).sum());
        }
        if (tag == null) {
            return null;
        }
        VersionedRoutes current = routes.getOrDefault(id.follower(), NO_ROUTES);
        if (current.version != tag.getRoutesVersion()) {
            reply.setRoutes(current.routes).setRoutesVersion(current.version);
        }
        return reply.build();
    }

    private void countUnmarked(Follower follower, List<Served> partitions, boolean readFailed) {
        for (Served partition : partitions) {
            Key key = readFailed ? Key.Follower.inline(follower.id, partition.topicId(), Reasons.READ_FAILED)
                    : Key.Follower.direct(follower.id, partition.topicId());
            ledger.entry(key).add(Counter.BYTES, partition.bytes());
        }
    }

    private void confirm(Follower follower, Fetcher fetcher, boolean wasRead, long now) {
        follower.session.confirm(fetcher, wasRead, now).forEach((topicId, bytes) ->
                ledger.entry(Key.Follower.stored(follower.id, topicId)).add(Counter.CONFIRMED_BYTES, bytes));
    }

    private void addPointers(FetchResponseTag.Builder reply, Follower follower, Fetcher fetcher,
            List<Served> partitions, long now) {
        Pointers pointers = new Pointers(reply);
        Map<Uuid, Long> stored = new HashMap<>();
        for (Served partition : partitions) {
            Fetcher.Read read = fetcher.take(partition.records());
            List<Run> runs = read == null ? List.of() : read.plan().stored(partition.bytes());
            if (runs.isEmpty()) {
                String reason = read == null ? Reasons.POLICY : read.plan().inlineReason();
                ledger.entry(Key.Follower.inline(follower.id, partition.topicId(), reason)).add(Counter.BYTES, partition.bytes());
            }
            for (Run run : runs) {
                pointers.add(partition.index(), run, fetcher.id, read.offset());
                stored.merge(partition.topicId(), (long) run.size(), Long::sum);
            }
        }
        if (!stored.isEmpty()) {
            int pointerBytesPerTopic = reply.build().getSerializedSize() / stored.size();
            stored.forEach((topicId, bytes) -> {
                Entry entry = ledger.entry(Key.Follower.stored(follower.id, topicId));
                entry.add(Counter.AVOIDED_BYTES, bytes);
                entry.add(Counter.PROTOCOL_BYTES, pointerBytesPerTopic);
            });
            follower.session.sentPointers(fetcher, stored, now);
        }
    }
}
