// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import io.grpc.Metadata;

import java.util.concurrent.ThreadLocalRandom;

/**
 * The W3C Trace Context of one call. Only the daemon records spans; the shim includes the trace id in errors.
 *
 * @param parent the traceparent header, or null if the call is not sampled
 */
record Trace(String parent) {

    static final Metadata.Key<String> PARENT = Metadata.Key.of("traceparent", Metadata.ASCII_STRING_MARSHALLER);

    static final Trace NONE = new Trace(null);

    /** Starts a trace with the given probability, from 0 to 1. */
    static Trace begin(double ratio) {
        ThreadLocalRandom random = ThreadLocalRandom.current();
        if (random.nextDouble() >= ratio) {
            return NONE;
        }
        // Neither id may be zero. The trailing 01 is the sampled flag.
        return new Trace(String.format("00-%016x%016x-%016x-01", random.nextLong(), random.nextLong() | 1,
                random.nextLong() | 1));
    }

    Metadata headers() {
        Metadata headers = new Metadata();
        if (parent != null) {
            headers.put(PARENT, parent);
        }
        return headers;
    }

    /** Returns the suffix for error messages. */
    @Override
    public String toString() {
        return parent == null ? "" : " (trace " + parent.substring(3, 35) + ")";
    }
}
