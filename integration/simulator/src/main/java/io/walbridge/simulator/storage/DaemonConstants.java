// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.storage;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Objects;
import java.util.Properties;

/** The real daemon's constants. TestSimulatorConstants in server/relay generates their file from the Go code, and keeps it current. */
public final class DaemonConstants {
    private static final Properties VALUES = load();

    /** The daemon stores an upload only if that costs at most this share of sending it to its readers across zones. */
    public static final double MAX_COST_RATIO = Double.parseDouble(text("max.cost.ratio"));
    /** The reasons for which the daemon suspends the relay. */
    public static final String NAT_ROUTE = text("reason.nat.route");
    public static final String ROUTE_CHECK = text("reason.route.check");

    /** The reasons for which the daemon declines an upload. */
    static final String BELOW_MIN_SIZE = text("reason.below.min.size");
    static final String BUFFER_FULL = text("reason.buffer.full");
    static final String STORE_UNAVAILABLE = text("reason.store.unavailable");

    static final Duration ACTIVE_HEARTBEAT = duration("heartbeat.active");
    static final Duration IDLE_HEARTBEAT = duration("heartbeat.idle");
    /** For how long after a request the frequent heartbeats continue. */
    static final Duration ACTIVE_PERIOD = duration("active.period");
    /** After this long without an upload that was worth storing, followers stop waiting for uploads. */
    static final Duration INLINE_DELAY = duration("inline.delay");

    private DaemonConstants() {}

    static Duration duration(String key) {
        return Duration.ofNanos(Long.parseLong(text(key)));
    }

    static int bytes(String key) {
        return Integer.parseInt(text(key));
    }

    private static String text(String key) {
        return Objects.requireNonNull(VALUES.getProperty(key), key);
    }

    private static Properties load() {
        try (InputStream file = DaemonConstants.class.getResourceAsStream("daemon.properties")) {
            Properties values = new Properties();
            values.load(file);
            return values;
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
