// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.worker;

import java.util.concurrent.ExecutorService;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/** Creates and joins the agent's threads. */
public final class Threads {
    /** How long a thread of an {@link #onDemand} pool stays idle before it exits. */
    private static final long KEEP_ALIVE_SECONDS = 1;

    private Threads() {}

    /** Returns a factory of daemon threads, whose names are the prefix and a number. */
    public static ThreadFactory factory(String prefix, ClassLoader contextLoader) {
        AtomicInteger number = new AtomicInteger();
        return task -> {
            Thread thread = new Thread(task, prefix + number.getAndIncrement());
            thread.setDaemon(true);
            thread.setContextClassLoader(contextLoader);
            return thread;
        };
    }

    /** Returns a pool that has no threads while it is idle. Its queue is unbounded, so callers must limit their tasks. */
    public static ExecutorService onDemand(int maxThreads, ThreadFactory factory) {
        ThreadPoolExecutor executor = new ThreadPoolExecutor(maxThreads, maxThreads, KEEP_ALIVE_SECONDS, TimeUnit.SECONDS,
                new LinkedBlockingQueue<>(), factory);
        executor.allowCoreThreadTimeOut(true);
        return executor;
    }

    /** Waits for a thread until a deadline in {@link System#nanoTime} units. */
    public static void join(Thread thread, long deadlineNanos) throws InterruptedException {
        long remainingMs = TimeUnit.NANOSECONDS.toMillis(deadlineNanos - System.nanoTime());
        thread.join(Math.max(1, remainingMs)); // A timeout of 0 would wait forever.
    }
}
