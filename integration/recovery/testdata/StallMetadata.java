// SPDX-License-Identifier: Apache-2.0
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.locks.LockSupport;

/** A Java agent that suspends the broker's metadata thread while a file exists, as a slow disk would. Needs JDK 17. */
public class StallMetadata {
    @SuppressWarnings("removal")
    public static void premain(String file) {
        Thread watcher = new Thread(() -> {
            while (true) {
                await(file, true);
                Thread loader = Thread.getAllStackTraces().keySet().stream()
                        .filter(thread -> thread.getName().contains("metadata-loader")).findFirst().orElseThrow();
                while (loader.getState() == Thread.State.RUNNABLE) {
                    Thread.yield();
                }
                loader.suspend();
                await(file, false);
                loader.resume();
            }
        });
        watcher.setDaemon(true);
        watcher.start();
    }

    private static void await(String file, boolean exists) {
        while (Files.exists(Path.of(file)) != exists) {
            LockSupport.parkNanos(50_000_000);
        }
    }
}
