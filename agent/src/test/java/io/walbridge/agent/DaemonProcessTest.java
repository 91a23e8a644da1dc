// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;

@Timeout(30)
@SuppressWarnings("try")
class DaemonProcessTest {
    @TempDir
    Path directory;

    @Test
    void passesArgumentsAndStopsOnClose() throws Exception {
        Path log = directory.resolve("log");
        try (DaemonProcess daemon = daemon("""
                echo "$1" >> %s
                [ -n "$WALBRIDGE_STOP_AT_EOF" ] && cat
                echo stopped >> %s
                """.formatted(log, log), Duration.ofMillis(1))) {
            await(log, 1);
        }
        assertEquals(List.of("--config", "stopped"), Files.readAllLines(log), "close must wait for the exit");
    }

    @Test
    void restartsWithExponentialBackoff() throws Exception {
        Path log = directory.resolve("log");
        long began = System.nanoTime();
        try (DaemonProcess daemon = daemon("echo started >> %s; exit 2".formatted(log), Duration.ofMillis(50))) {
            await(log, 4);
        }
        long millis = Duration.ofNanos(System.nanoTime() - began).toMillis();
        assertTrue(millis >= 50 + 100 + 200, millis + " ms");
    }

    @Test
    void missingExecutableDoesNotBlockClose() {
        new DaemonProcess("/nonexistent serve", Duration.ofMinutes(1)).close();
    }

    private DaemonProcess daemon(String script, Duration pause) throws IOException {
        Path file = Files.writeString(directory.resolve("daemon.sh"), script);
        return new DaemonProcess("sh  " + file + " --config", pause);
    }

    private static void await(Path file, int lines) throws Exception {
        while (!Files.exists(file) || Files.readAllLines(file).size() < lines) {
            Thread.sleep(5);
        }
    }
}
