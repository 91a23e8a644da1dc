// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay.hooks;

import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;

/** The entry points for {@link RelayAdvice}. They are public because the advice is inlined into Kafka's classes. */
public final class FetcherEvents {
    /** Null while there is no relay. */
    private static volatile ReplicaFetchers fetchers;
    /** Null while the relay is disabled. */
    private static volatile LeaderTraffic traffic;
    /** Null while the relay is disabled. */
    private static volatile FetchPath path;

    private FetcherEvents() {}

    public static boolean isRelayEnabled() {
        return path != null;
    }

    /** A Fetch request has been built, and is about to be sent. */
    public static void fetchBuilt(Object request) {
        ReplicaFetchers current = fetchers;
        if (current != null) {
            current.beforeFetch((FetchRequest) request);
        }
    }

    /** A replica fetcher has received a response. */
    public static void received(ClientResponse response) {
        ReplicaFetchers current = fetchers;
        if (current != null && response.responseBody() instanceof FetchResponse fetch) {
            current.afterFetch(fetch.data());
        }
    }

    /** A follower is about to append records. Returns the result if they have been appended, and otherwise null. */
    public static Object appending(Object partition, Object records, int leaderEpoch) throws Throwable {
        ReplicaFetchers current = fetchers;
        return current == null ? null : current.append(partition, records, leaderEpoch);
    }

    /** A replica fetcher has no request in flight and holds no lock. */
    public static void betweenFetches() {
        ReplicaFetchers current = fetchers;
        if (current != null) {
            current.betweenFetches();
        }
    }

    /**
     * A fetch is about to read a partition.
     *
     * @return the first argument of {@link #readBytes} and {@link #read}, or null if the relay leaves this read to Kafka
     */
    public static Object reading(Object partition, Object params, FetchRequest.PartitionData data, boolean isFirstRead)
            throws Throwable {
        FetchPath current = path;
        return current == null ? null : current.beforeRead(partition, params, data, isFirstRead);
    }

    /** Returns how many bytes a read may return, in place of Kafka's limit. */
    public static int readBytes(Object read, int maxBytes) {
        return ((FetchPath.Read) read).offer().readBytes(maxBytes);
    }

    /** A read has ended with Kafka's LogReadInfo, which is null after an exception. */
    public static void read(Object read, Object readInfo) throws Throwable {
        FetchPath.Read finished = (FetchPath.Read) read;
        finished.path().afterRead(finished, readInfo);
    }

    /** Returns the offset that the follower of the current read must reach to count as caught up. */
    public static long offeredEnd(Object partition, long logEndOffset) {
        FetchPath current = path;
        return current == null ? logEndOffset : current.offeredEnd(partition, logEndOffset);
    }

    /** Whether a delayed fetch must keep waiting. */
    public static boolean mustWait(Object params) throws Throwable {
        FetchPath current = path;
        return current != null && current.mustWait(params);
    }

    /** The broker is about to serialize a response, which may be null. */
    public static void responding(Object request, Object response) throws Throwable {
        FetchPath current = path;
        if (current != null) {
            current.beforeResponse(request, response);
        }
    }

    /**
     * A leader has appended records.
     *
     * @param origin an AppendOrigin
     */
    public static void produced(Object partition, Object records, Enum<?> origin) throws Throwable {
        LeaderTraffic current = traffic;
        if (current != null) {
            boolean isFromCoordinator = origin.name().equals("COORDINATOR");
            current.recordAppend(partition, records, isFromCoordinator);
        }
    }

    /**
     * Activates the follower's hooks, or deactivates them with null. They stay active while the relay is disabled,
     * because a fetch that is in flight may still return pointers, and partitions must move back to the direct fetchers.
     */
    public static void setFollowerHooks(ReplicaFetchers replicaFetchers) {
        fetchers = replicaFetchers;
    }

    public static void enableLeaderHooks(FetchPath fetchPath, LeaderTraffic leaderTraffic) {
        path = fetchPath;
        traffic = leaderTraffic;
    }

    /** Leaves all fetches to Kafka. The fetches that are already waiting receive their records too, and no pointers. */
    public static void disableLeaderHooks() {
        path = null;
        traffic = null;
    }
}
