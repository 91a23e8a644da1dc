// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.pipelining;

import io.walbridge.agent.hook.HookMismatchException;
import org.apache.kafka.common.network.KafkaChannel.ChannelMuteEvent;
import org.apache.kafka.common.network.Selector;

import java.util.Deque;
import java.util.List;

/**
 * The entry points for {@link PipelineAdvice}. They are public because the advice is inlined into Kafka's classes.
 *
 * <p>Until the entry points for requests are activated, each of them only reads a field. Afterwards they stay active even if pipelining
 * is disabled, because the pending responses must still be ordered. The same holds for the lookup of retries, which can arrive later.
 */
public final class PipelineEvents {
    /** The pipeline of the current thread, if it is a network thread that has polled since the activation. */
    private static final ThreadLocal<ProcessorPipeline> PROCESSOR = new ThreadLocal<>();
    /** Null until the activation. */
    private static volatile ProducePipelining pipelining;
    /** Null if the broker cannot pipeline requests. */
    private static volatile RetryLookup retryLookup;
    private static volatile boolean isRetryLookupEnabled;

    private PipelineEvents() {}

    /** Prepares the lookup of retries. Call it before the broker leads a partition. */
    public static void install(ClassLoader loader) throws HookMismatchException {
        retryLookup = new RetryLookup(new RetryHooks(loader), System::nanoTime);
    }

    /** Looks up retries in the logs of all topics, from now until the broker's restart. */
    public static void enableRetryLookup() {
        isRetryLookupEnabled = true;
    }

    /** Whether {@link #install} has succeeded. Otherwise no request may be pipelined. */
    public static boolean isInstalled() {
        return retryLookup != null;
    }

    /** See {@link RetryLookup#addOriginal}. */
    public static Deque<Object> validatingSequence(Object log, Object records, Object origin) {
        return isRetryLookupEnabled && isInstalled() ? retryLookup.addOriginal(log, records, origin) : null;
    }

    /** A network thread starts an iteration of its loop. */
    public static void beforePoll(Selector selector, Deque<Object> responseQueue) {
        if (pipelining == null) {
            return;
        }
        if (PROCESSOR.get() == null) {
            PROCESSOR.set(new ProcessorPipeline(pipelining, selector, responseQueue));
        }
        PROCESSOR.get().resumeReads();
    }

    /** See {@link ProcessorPipeline#filterReceives}. */
    public static void afterPoll() throws Throwable {
        if (isActive()) {
            PROCESSOR.get().filterReceives();
        }
    }

    /** See {@link ProcessorPipeline#onReceived}. */
    public static void received(Object request) throws Throwable {
        if (isActive()) {
            PROCESSOR.get().onReceived(request);
        }
    }

    /** A request handler thread has appended or rejected a produce request. */
    public static void appended(Object request) throws Throwable {
        if (pipelining != null) {
            pipelining.onAppended(request);
        }
    }

    /** See {@link ProcessorPipeline#hold}. The response is null if the queue is empty. */
    public static boolean hold(Object response) throws Throwable {
        return response != null && isActive() && PROCESSOR.get().hold(response);
    }

    /** See {@link ProcessorPipeline#handleMuteEvent}. */
    public static boolean handleMuteEvent(String connectionId, ChannelMuteEvent event) {
        return isActive() && PROCESSOR.get().handleMuteEvent(connectionId, event);
    }

    /** Whether to ignore Kafka's attempt to unmute the connection. */
    public static boolean staysMuted(String connectionId) {
        return isActive() && PROCESSOR.get().staysMuted(connectionId);
    }

    private static boolean isActive() {
        return pipelining != null && PROCESSOR.get() != null;
    }

    /**
     * Loads the classes that the network threads need after {@link #activate}. If the agent's jar has been overwritten by then,
     * loading them on a network thread would fail.
     */
    @SuppressWarnings("ReturnValueIgnored")
    static void prepare() {
        List.of(ProcessorPipeline.class, PipelinedConnection.class).forEach(Class::getNestMembers);
    }

    static void activate(ProducePipelining active) {
        enableRetryLookup(); // No request is pipelined without it, whatever the settings are by now.
        pipelining = active;
    }
}
