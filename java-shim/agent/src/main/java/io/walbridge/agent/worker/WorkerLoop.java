// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.worker;

import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.concurrent.locks.LockSupport;

/**
 * Runs a step in a loop until stopped. If the step throws, the exception is logged and the loop continues.
 */
public final class WorkerLoop implements Runnable {
    /** Prevents a busy loop if the step keeps throwing. */
    private static final Duration PAUSE = Duration.ofMillis(500);

    private static final Logger LOG = LoggerFactory.getLogger(WorkerLoop.class);

    private final Step step;
    private final LogThrottle throttle;
    private volatile boolean stopped;

    public interface Step {
        void runOnce() throws InterruptedException;
    }

    public WorkerLoop(Step step, LogThrottle throttle) {
        this.step = step;
        this.throttle = throttle;
    }

    /** Makes {@link #run} return after the current step. Does not interrupt it. */
    public void stop() {
        stopped = true;
    }

    @Override
    public void run() {
        while (!stopped) {
            try {
                step.runOnce();
            } catch (InterruptedException e) {
                LOG.debug("{} was interrupted", Thread.currentThread().getName());
            } catch (Throwable e) {
                report(e);
            }
        }
    }

    private void report(Throwable thrown) {
        try {
            if (throttle.allows(step.getClass())) {
                LOG.error("Unexpected error in thread {}; continuing", Thread.currentThread().getName(), thrown);
            }
        } catch (Throwable again) {
            // Logging failed too, probably with an OutOfMemoryError.
        }
        LockSupport.parkNanos(PAUSE.toNanos());
    }
}
