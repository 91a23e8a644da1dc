// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;

class LogCheckTimerTest {
    @Test
    void isDueJustAfterAChangeAndOtherwiseRarely() {
        LogCheckTimer timer = new LogCheckTimer();
        List<Integer> dueAt = IntStream.range(0, 30)
                .filter(second -> timer.isDue(second < 15 ? 1 : 2, TimeUnit.SECONDS.toNanos(second)))
                .boxed()
                .toList();
        assertEquals(List.of(0, 1, 2, 12, 15, 16, 17, 27), dueAt);
    }
}
