// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.clients.ClientResponse;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;

/** The entry points for {@link SelectorAdvice}. They are public because the advice is inlined into Kafka's classes. */
public final class SelectorEvents {
    /** Null while there is no selector. */
    static volatile Selector selector;

    private SelectorEvents() {}

    /** Returns the selector, or null if no consumer can have been redirected. The hooks then cost next to nothing. */
    private static Selector active() {
        Selector current = selector;
        return current != null && current.isActive() ? current : null;
    }

    /** This thread is about to read the partitions of a fetch. */
    public static void readStarted(boolean isFromPurgatory) throws Throwable {
        Selector current = active();
        if (current != null) {
            current.startRead(isFromPurgatory);
        }
    }

    /** This thread has read the partitions of a fetch, or has failed to. */
    public static void readEnded() {
        Selector current = active();
        if (current != null) {
            current.endRead();
        }
    }

    /** Returns a partition's preferred read replica as a scala.Option, or null to leave the choice to Kafka. */
    public static Object selecting(Object partition, long offset) throws Throwable {
        Selector current = active();
        return current == null ? null : current.select(partition, offset);
    }

    /** A fetch has read a partition for the first time. Returns the LogReadInfo that Kafka continues with. */
    public static Object partitionRead(Object partition, Object params, FetchRequest.PartitionData data, Object info)
            throws Throwable {
        Selector current = active();
        return current == null ? info : current.afterRead(partition, params, data, info);
    }

    /** The broker is about to serialize a response, which may be null. */
    public static void responding(Object request, Object response) throws Throwable {
        Selector current = active();
        if (current != null && response instanceof FetchResponse fetched) {
            current.beforeResponse(request, fetched.data());
        }
    }

    /** A replica fetcher has no request in flight and holds no lock. */
    public static void betweenFetches() throws Throwable {
        Selector current = active();
        if (current != null) {
            current.betweenFetches(Thread.currentThread());
        }
    }

    /** A Fetch request has been built. The thread need not be a replica fetcher. */
    public static void fetchBuilt(Object request) {
        Selector current = active();
        if (current != null) {
            current.beforeFetch((FetchRequest) request);
        }
    }

    /** A replica fetcher has received a response. */
    public static void received(ClientResponse response) throws Throwable {
        Selector current = active();
        if (current != null && response.responseBody() instanceof FetchResponse fetched) {
            current.afterFetch(fetched.data());
        }
    }

    /** The broker is about to close its connections. */
    public static void disconnecting() {
        Selector current = active();
        if (current != null) {
            current.drain();
        }
    }
}
