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

    /** Returns a pool whose idle threads exit. */
    public static ExecutorService onDemand(int maxThreads, ThreadFactory factory) {
        ThreadPoolExecutor executor = new ThreadPoolExecutor(maxThreads, maxThreads, 1, TimeUnit.SECONDS,
                new LinkedBlockingQueue<>(), factory);
        executor.allowCoreThreadTimeOut(true);
        return executor;
    }

    /** Waits for a thread until a deadline in {@link System#nanoTime} units. */
    public static void join(Thread thread, long deadlineNanos) throws InterruptedException {
        thread.join(Math.max(1, TimeUnit.NANOSECONDS.toMillis(deadlineNanos - System.nanoTime())));
    }
}
