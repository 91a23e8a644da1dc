// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.worker.Backoff;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.Importance;
import org.apache.kafka.common.config.ConfigDef.Type;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * Runs the daemon as a child of the broker, for containers that nothing else may start it in. If it ends, it is started
 * again. It writes where the broker's JVM writes, and stops when its standard input ends: the kernel sees to that also if
 * the JVM is killed.
 */
final class DaemonProcess implements AutoCloseable {
    static final String COMMAND = "walbridge.daemon.command";
    static final ConfigDef DEFINITION = new ConfigDef().define(COMMAND, Type.STRING, "", Importance.LOW,
            "If set, the agent runs this command as a child process and restarts it when it exits. Arguments are "
                    + "split at whitespace, without quoting.");

    private static final Duration LONGEST_PAUSE = Duration.ofSeconds(30);
    /** A container ends with the broker, so the broker waits until the daemon has deleted its unused objects. */
    private static final Duration STOP = Duration.ofSeconds(5);

    private static final Logger LOG = LoggerFactory.getLogger(DaemonProcess.class);

    private final ProcessBuilder builder;
    private final Backoff backoff;
    private final CountDownLatch closed = new CountDownLatch(1);
    private final Thread thread = new Thread(this::run, "walbridge-daemon");
    private Process process;

    /** @param environment what the daemon is told of the broker, unless the broker's own environment says otherwise */
    DaemonProcess(String command, Map<String, String> environment, Duration firstPause) {
        builder = new ProcessBuilder(List.of(command.trim().split("\\s+")))
                .redirectOutput(ProcessBuilder.Redirect.INHERIT).redirectError(ProcessBuilder.Redirect.INHERIT);
        environment.forEach(builder.environment()::putIfAbsent);
        builder.environment().put("WALBRIDGE_STOP_AT_EOF", "true");
        backoff = new Backoff(firstPause, LONGEST_PAUSE);
        thread.setDaemon(true);
        thread.start();
    }

    private void run() {
        int failures = 0;
        Duration pause;
        try {
            do {
                long began = System.nanoTime();
                String ended = runOnce();
                if (closed.getCount() == 0) {
                    return;
                }
                failures = System.nanoTime() - began > LONGEST_PAUSE.toNanos() ? 1 : failures + 1;
                pause = backoff.delay(failures);
                LOG.warn("The daemon {}; restarting it in {} ms", ended, pause.toMillis());
            } while (!closed.await(pause.toMillis(), TimeUnit.MILLISECONDS));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    /** Returns how it ended. */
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

    /** Has the daemon stop as on SIGTERM, and waits for it, but not for long. */
    @Override
    public void close() {
        try {
            synchronized (this) {
                closed.countDown();
                if (process != null) {
                    process.getOutputStream().close();
                }
            }
            thread.join(STOP.toMillis());
        } catch (IOException e) {
            LOG.debug("The daemon has already exited", e);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
