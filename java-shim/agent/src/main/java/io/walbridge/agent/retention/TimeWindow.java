// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.retention;

import com.google.protobuf.ByteString;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Comparator;
import java.util.Optional;

/**
 * The objects that one daemon incarnation opened within one minute, which GC deletes together. Windows are ordered by
 * incarnation first, because clocks can go backwards. The time comes from an extent, because an object may be opened
 * long before it is written.
 *
 * @param minute minutes since the Unix epoch
 * @param extent any extent in the window, which identifies it to the daemon
 */
record TimeWindow(long incarnation, long minute, ByteString extent) implements Comparable<TimeWindow> {
    /** An unrecognized extent, from another storage manager or a newer daemon. Sorts first. */
    static final TimeWindow UNKNOWN = new TimeWindow(-1, 0, ByteString.EMPTY);

    // See "Extent" in docs/reference/format.md.
    private static final int EXTENT_BYTES = 48;
    private static final byte EXTENT_VERSION = 1;
    private static final int INCARNATION_AT = 8;
    private static final int ULID_AT = 12;

    private static final Comparator<TimeWindow> ORDER =
            Comparator.comparingLong(TimeWindow::incarnation).thenComparingLong(TimeWindow::minute);

    /** Returns the window of the extent in an upload response. */
    static TimeWindow of(Optional<CustomMetadata> copied) {
        return of(copied.map(CustomMetadata::value).orElse(new byte[0]));
    }

    static TimeWindow of(byte[] extent) {
        if (extent.length != EXTENT_BYTES || extent[0] != EXTENT_VERSION) {
            return UNKNOWN;
        }
        ByteBuffer bytes = ByteBuffer.wrap(extent);
        long openedMs = bytes.getLong(ULID_AT) >>> 16; // The first 48 bits of a ULID.
        return new TimeWindow(Integer.toUnsignedLong(bytes.getInt(INCARNATION_AT)),
                openedMs / Duration.ofMinutes(1).toMillis(), ByteString.copyFrom(extent));
    }

    boolean isUnknown() {
        return compareTo(UNKNOWN) == 0;
    }

    @Override
    public int compareTo(TimeWindow other) {
        return ORDER.compare(this, other);
    }

    /** Ignores the extent. */
    @Override
    public boolean equals(Object other) {
        return other instanceof TimeWindow that && compareTo(that) == 0;
    }

    @Override
    public int hashCode() {
        return Long.hashCode(31 * incarnation + minute);
    }
}
