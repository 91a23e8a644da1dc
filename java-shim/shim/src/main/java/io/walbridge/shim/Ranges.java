// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import io.walbridge.proto.v1.EntryRange;

final class Ranges {

    private Ranges() {
    }

    /**
     * Returns the length of a range. Its end is inclusive and is clamped to the entry.
     *
     * @throws IllegalArgumentException if the range is negative, inverted or starts beyond the entry
     */
    static int length(EntryRange range) {
        long entry = Integer.toUnsignedLong(range.getEntry().getLength());
        long start = range.getStartPosition();
        long end = Math.min(range.getEndPosition(), entry - 1);
        if (start < 0 || end < start) {
            throw new IllegalArgumentException("invalid range " + start + " to " + range.getEndPosition()
                    + " in an entry of " + entry + " bytes");
        }
        return Math.toIntExact(end - start + 1);
    }
}
