// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import java.io.IOException;
import java.nio.ByteBuffer;

/** Reads the record batches of one log by their offsets. */
public interface LogSource {
    /** Copies up to maxBytes, but at least one complete batch, starting with the batch that contains offset. */
    ByteBuffer read(long offset, int maxBytes) throws IOException;
}
