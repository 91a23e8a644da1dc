// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.worker;

import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.concurrent.locks.LockSupport;

/** Repeats a step until it is stopped. If the step throws, the exception is logged, and the loop continues after a pause. */
public final class WorkerLoop implements Runnable {
    /** Prevents a busy loop if the step keeps throwing. */
    private static final Duration PAUSE = Duration.ofMillis(500);

    private static final Logger LOG = LoggerFactory.getLogger(WorkerLoop.class);

    private final Step step;
    private final LogThrottle throttle;
    private volatile boolean isStopped;

    /** One iteration of a loop. It must wait for its own work, because the loop does not pause after a success. */
    public interface Step {
        void runOnce() throws InterruptedException;
    }

    public WorkerLoop(Step step, LogThrottle throttle) {
        this.step = step;
        this.throttle = throttle;
    }

    /** Makes {@link #run} return after the current step. It does not interrupt that step. */
    public void stop() {
        isStopped = true;
    }

    @Override
    public void run() {
        while (!isStopped) {
            try {
                step.runOnce();
            } catch (InterruptedException e) {
                LOG.debug("{} was interrupted", Thread.currentThread().getName());
            } catch (Throwable e) {
                logAndPause(e);
            }
        }
    }

    private void logAndPause(Throwable thrown) {
        try {
            if (throttle.allows(step.getClass())) {
                LOG.error("Unexpected error in thread {}; continuing", Thread.currentThread().getName(), thrown);
            }
        } catch (Throwable loggingFailure) {
            // Logging failed too, probably with an OutOfMemoryError.
        }
        LockSupport.parkNanos(PAUSE.toNanos());
    }
}
