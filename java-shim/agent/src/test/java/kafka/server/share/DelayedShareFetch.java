// SPDX-License-Identifier: Apache-2.0
package kafka.server.share;

import java.util.concurrent.Callable;

/** A stub that puts Kafka's share fetch package on the call stack. */
public final class DelayedShareFetch {
    private DelayedShareFetch() {}

    public static <T> T read(Callable<T> read) throws Exception {
        return read.call();
    }
}
