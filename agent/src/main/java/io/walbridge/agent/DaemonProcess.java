// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.worker.Backoff;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * Supervises the daemon as a child of the broker, for containers that cannot have a sidecar. The daemon inherits stdout
 * and stderr. It exits when its stdin is closed, which also happens if the JVM is killed.
 */
final class DaemonProcess implements AutoCloseable {
    static final String COMMAND = "walbridge.daemon.command";
    static final ConfigDef DEFINITION = new ConfigDef()
            .define(COMMAND, Type.STRING, "", Importance.LOW,
                    "If set, the agent runs this command as a child process and restarts it when it exits. Arguments are "
                            + "split at whitespace, without quoting.")
            .define(GrpcRemoteWalStorageManagerConfig.BROKER_DAEMON_USER, Type.STRING,
                    GrpcRemoteWalStorageManagerConfig.DEFAULT_DAEMON_USER, Importance.LOW,
                    "The name or uid of the daemon's user. The agent connects only to a daemon of this user, the "
                            + "broker's own user or root.");

    /** The longest delay before a restart. A daemon that has run for longer than this resets the backoff. */
    private static final Duration MAX_BACKOFF = Duration.ofSeconds(30);
    /** How long the daemon has to delete its unused objects. It cannot do so later, because the container exits with the broker. */
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(5);

    private static final Logger LOG = LoggerFactory.getLogger(DaemonProcess.class);

    private final ProcessBuilder builder;
    private final Backoff backoff;
    private final CountDownLatch closed = new CountDownLatch(1);
    private final Thread thread = new Thread(this::supervise, "walbridge-daemon");
    /** The latest process, or null before the first start. Guarded by this. */
    private Process process;

    /** Starts the daemon on a new thread, and restarts it until {@link #close}. */
    DaemonProcess(String command, Duration initialBackoff) {
        builder = new ProcessBuilder(command.trim().split("\\s+"));
        builder.redirectOutput(ProcessBuilder.Redirect.INHERIT);
        builder.redirectError(ProcessBuilder.Redirect.INHERIT);
        builder.environment().put("WALBRIDGE_STOP_AT_EOF", "true");
        backoff = new Backoff(initialBackoff, MAX_BACKOFF);
        thread.setDaemon(true);
        thread.start();
    }

    private void supervise() {
        int consecutiveFailures = 0;
        try {
            while (!isClosed()) {
                long startedAt = System.nanoTime();
                String outcome = runOnce();
                if (isClosed()) {
                    return;
                }
                long uptimeNanos = System.nanoTime() - startedAt;
                if (uptimeNanos > MAX_BACKOFF.toNanos()) {
                    consecutiveFailures = 0;
                }
                consecutiveFailures++;
                Duration delay = backoff.delay(consecutiveFailures);
                LOG.warn("The daemon {}; restarting it in {} ms", outcome, delay.toMillis());
                closed.await(delay.toMillis(), TimeUnit.MILLISECONDS);
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private boolean isClosed() {
        return closed.getCount() == 0;
    }

    /** Runs the daemon until it exits, and returns a text that completes "The daemon …". */
    private String runOnce() throws InterruptedException {
        try {
            Process started = start();
            if (started == null) {
                return "was not started";
            }
            int exitCode = started.waitFor();
            return "exited with code " + exitCode;
        } catch (IOException e) {
            return "failed to start: " + e.getMessage();
        }
    }

    /** Starts the daemon, or returns null after {@link #close}. */
    private synchronized Process start() throws IOException {
        if (isClosed()) {
            return null;
        }
        process = builder.start();
        LOG.info("Started the daemon as process {}: {}", process.pid(), String.join(" ", builder.command()));
        return process;
    }

    /** Closes the daemon's stdin, which stops it gracefully, and waits up to {@link #STOP_TIMEOUT} for it to exit. */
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
