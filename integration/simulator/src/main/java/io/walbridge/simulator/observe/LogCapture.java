// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.observe;

import io.walbridge.simulator.runtime.Scheduler;
import io.walbridge.simulator.runtime.VirtualTime;
import org.apache.kafka.common.errors.TimeoutException;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/** Collects the log of all nodes with virtual timestamps, and finds the messages that the invariants depend on. */
public final class LogCapture extends Handler {
    /** Kafka catches these failures, and only logs them. */
    private static final List<String> CRASH_MESSAGES = List.of("fatal fault", "Offset mismatch", "Uncaught error",
            "Unexpected error handling request", "Exception when handling request");
    private static final Logger ROOT = Logger.getLogger("");
    /** These log at INFO. The list also keeps them from being garbage collected, which would reset their level. */
    private static final List<Logger> DETAILED = List.of(Logger.getLogger("io.walbridge"), Logger.getLogger("kafka.cluster.Partition"));

    private final StringBuilder text = new StringBuilder();
    private final List<Entry> isrShrinks = new ArrayList<>();
    private final List<Entry> agentMessages = new ArrayList<>();
    private final Violations violations;

    public record Entry(Duration time, String host, String message) {
        @Override
        public String toString() {
            return "at " + VirtualTime.format(time) + ", " + host + " logged: " + message;
        }
    }

    private LogCapture(Violations violations) {
        this.violations = violations;
    }

    /** Captures all messages from now on. With isVerbose, that includes Kafka's INFO messages. */
    public static LogCapture install(Violations violations, boolean isVerbose) {
        for (Handler previous : ROOT.getHandlers()) {
            ROOT.removeHandler(previous);
        }
        LogCapture capture = new LogCapture(violations);
        ROOT.addHandler(capture);
        ROOT.setLevel(isVerbose ? Level.INFO : Level.WARNING);
        DETAILED.forEach(logger -> logger.setLevel(Level.INFO));
        return capture;
    }

    @Override
    public void publish(LogRecord record) {
        if (Scheduler.self() == null || Scheduler.node().isDead()) {
            return;
        }
        String message = String.valueOf(record.getMessage());
        append(record.getLevel() + " " + record.getLoggerName() + ": " + message, record.getThrown());
        Entry entry = new Entry(VirtualTime.now(), Scheduler.node().address(), message);
        boolean isFromAgent = record.getLoggerName().startsWith("io.walbridge");
        boolean isError = record.getLevel() == Level.SEVERE && !isExpiredAdminRequest(message, record.getThrown());
        if (isError && (isFromAgent || CRASH_MESSAGES.stream().anyMatch(message::contains))) {
            violations.add(Invariant.NO_CRASH, entry + (record.getThrown() == null ? "" : ": " + record.getThrown()));
        } else if (message.contains("Shrinking ISR")) {
            isrShrinks.add(entry);
        } else if (isFromAgent) {
            agentMessages.add(entry);
        }
    }

    /** The controller logs an error if it cannot start a forwarded request within the timeout that the client has set. */
    private static boolean isExpiredAdminRequest(String message, Throwable thrown) {
        return message.contains("Forwarded request") && thrown != null && thrown.getCause() instanceof TimeoutException;
    }

    /** Adds a line to the log. The exception may be null. */
    public void append(String message, Throwable thrown) {
        text.append(VirtualTime.format(VirtualTime.now())).append(' ').append(Scheduler.node().address());
        text.append(" [").append(Thread.currentThread().getName()).append("] ").append(message).append('\n');
        if (thrown != null) {
            StringWriter trace = new StringWriter();
            thrown.printStackTrace(new PrintWriter(trace));
            text.append(trace);
        }
    }

    public String text() {
        return text.toString();
    }

    public List<Entry> isrShrinks() {
        return List.copyOf(isrShrinks);
    }

    public List<Entry> agentMessages() {
        return List.copyOf(agentMessages);
    }

    /** Returns the starts of the followers' cooldowns. */
    public List<Entry> fallbacks() {
        return agentMessages.stream().filter(entry -> entry.message.startsWith("Falling back")).toList();
    }

    @Override
    public void flush() {}

    @Override
    public void close() {}
}
