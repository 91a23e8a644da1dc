// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import com.google.protobuf.ByteString;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Comparator;
import java.util.Optional;

/**
 * The objects of the store that one start of the daemon opened within a minute. They are deleted together. The order is
 * that of the daemon: first by its starts, since clocks can be put back, then by time. It comes from an extent and never
 * from a clock of ours, because an object can be opened long before it takes a section.
 *
 * @param extent of a frame in one of these objects, by which the daemon knows them
 */
record StoreMinute(long incarnation, long minute, ByteString extent) implements Comparable<StoreMinute> {
    /** What another storage manager or a later daemon answered with. It comes before all others. */
    static final StoreMinute UNKNOWN = new StoreMinute(-1, 0, ByteString.EMPTY);

    // See "Extent" in docs/reference/format.md.
    private static final int EXTENT_BYTES = 48;
    private static final byte EXTENT_VERSION = 1;
    private static final int INCARNATION_AT = 8;
    private static final int ULID_AT = 12;

    private static final Comparator<StoreMinute> ORDER =
            Comparator.comparingLong(StoreMinute::incarnation).thenComparingLong(StoreMinute::minute);

    /** That of the frame which a copy returned as its metadata. */
    static StoreMinute of(Optional<CustomMetadata> copied) {
        return of(copied.map(CustomMetadata::value).orElse(new byte[0]));
    }

    static StoreMinute of(byte[] extent) {
        if (extent.length != EXTENT_BYTES || extent[0] != EXTENT_VERSION) {
            return UNKNOWN;
        }
        ByteBuffer bytes = ByteBuffer.wrap(extent);
        long openedMs = bytes.getLong(ULID_AT) >>> 16; // The first 48 bits of a ULID.
        return new StoreMinute(Integer.toUnsignedLong(bytes.getInt(INCARNATION_AT)),
                openedMs / Duration.ofMinutes(1).toMillis(), ByteString.copyFrom(extent));
    }

    boolean isUnknown() {
        return compareTo(UNKNOWN) == 0;
    }

    @Override
    public int compareTo(StoreMinute other) {
        return ORDER.compare(this, other);
    }

    /** Whichever extents name them. */
    @Override
    public boolean equals(Object other) {
        return other instanceof StoreMinute that && compareTo(that) == 0;
    }

    @Override
    public int hashCode() {
        return Long.hashCode(31 * incarnation + minute);
    }
}
