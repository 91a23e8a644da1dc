// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import java.io.IOException;
import java.nio.ByteBuffer;

/** The bytes of a log section, which {@link WalClient#copy} reads sequentially. */
public interface Section {

    /** The section's length in bytes. It is constant. */
    int sizeInBytes();

    /**
     * Returns the {@code length} bytes from {@code position}. They must not change until the copy has returned.
     *
     * @throws IOException          if they cannot be read, or if there are fewer
     * @throws InterruptedException if the thread is interrupted before they are read
     */
    ByteBuffer read(int position, int length) throws IOException, InterruptedException;

    /** A section that is in memory. The copy reads {@code bytes} in place. */
    static Section of(ByteBuffer bytes) {
        ByteBuffer own = bytes.slice();
        return new Section() {
            @Override
            public int sizeInBytes() {
                return own.capacity();
            }

            @Override
            public ByteBuffer read(int position, int length) {
                return own.slice(position, length);
            }
        };
    }
}
