// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.worker;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.time.Duration;

@Timeout(30)
class WorkerLoopTest {
    private final WorkerLoop loop = new WorkerLoop(this::step, new LogThrottle(Duration.ZERO));
    private int steps;

    private void step() throws InterruptedException {
        switch (++steps) {
            case 1 -> throw new IllegalStateException("any exception");
            case 2 -> throw new InterruptedException("interrupted without a stop");
            case 3 -> throw new UnloggableError();
            default -> loop.stop();
        }
    }

    @Test
    void continuesAfterAnyThrowableUntilStopped() {
        loop.run();
        assertEquals(4, steps);
    }

    private static final class UnloggableError extends Error {
        private static final long serialVersionUID = 1L;

        @Override
        public String toString() {
            throw new OutOfMemoryError("injected");
        }
    }
}
