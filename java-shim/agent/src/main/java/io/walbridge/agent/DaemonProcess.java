// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.worker.Backoff;
import io.walbridge.shim.RelayClient;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * Supervises the daemon as a child of the broker, for containers that cannot have a sidecar. The daemon inherits stdout
 * and stderr. It exits when its stdin is closed, which also happens if the JVM is killed.
 */
final class DaemonProcess implements AutoCloseable {
    static final String COMMAND = "walbridge.daemon.command";
    static final ConfigDef DEFINITION = new ConfigDef().define(COMMAND, Type.STRING, "", Importance.LOW,
            "If set, the agent runs this command as a child process and restarts it when it exits. Arguments are "
                    + "split at whitespace, without quoting.")
            .define(RelayClient.DAEMON_USER, Type.STRING, RelayClient.DEFAULT_DAEMON_USER, Importance.LOW,
                    "The name or uid of the daemon's user. The agent connects only to a daemon of this user, the "
                            + "broker's own user or root.");

    private static final Duration MAX_BACKOFF = Duration.ofSeconds(30);
    /** The container exits with the broker, so give the daemon time to delete its unused objects. */
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(5);

    private static final Logger LOG = LoggerFactory.getLogger(DaemonProcess.class);

    private final ProcessBuilder builder;
    private final Backoff backoff;
    private final CountDownLatch closed = new CountDownLatch(1);
    private final Thread thread = new Thread(this::run, "walbridge-daemon");
    private Process process;

    DaemonProcess(String command, Duration initialBackoff) {
        builder = new ProcessBuilder(List.of(command.trim().split("\\s+")))
                .redirectOutput(ProcessBuilder.Redirect.INHERIT).redirectError(ProcessBuilder.Redirect.INHERIT);
        builder.environment().put("WALBRIDGE_STOP_AT_EOF", "true");
        backoff = new Backoff(initialBackoff, MAX_BACKOFF);
        thread.setDaemon(true);
        thread.start();
    }

    private void run() {
        int failures = 0;
        Duration delay;
        try {
            do {
                long startedAt = System.nanoTime();
                String outcome = runOnce();
                if (closed.getCount() == 0) {
                    return;
                }
                failures = System.nanoTime() - startedAt > MAX_BACKOFF.toNanos() ? 1 : failures + 1;
                delay = backoff.delay(failures);
                LOG.warn("The daemon {}; restarting it in {} ms", outcome, delay.toMillis());
            } while (!closed.await(delay.toMillis(), TimeUnit.MILLISECONDS));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Runs the daemon and describes its exit. */
    private String runOnce() throws InterruptedException {
        try {
            Process started = start();
            return started == null ? "was not started" : "exited with code " + started.waitFor();
        } catch (IOException e) {
            return "failed to start: " + e.getMessage();
        }
    }

    /** Returns null after {@link #close}. */
    private synchronized Process start() throws IOException {
        if (closed.getCount() == 0) {
            return null;
        }
        process = builder.start();
        LOG.info("Started the daemon as process {}: {}", process.pid(), String.join(" ", builder.command()));
        return process;
    }

    /** Stops the daemon gracefully and waits up to five seconds for it to exit. */
    @Override
    public void close() {
        try {
            synchronized (this) {
                closed.countDown();
                if (process != null) {
                    process.getOutputStream().close();
                }
            }
            thread.join(STOP_TIMEOUT.toMillis());
        } catch (IOException e) {
            LOG.debug("The daemon has already exited", e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
