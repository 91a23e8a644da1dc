// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import io.grpc.Metadata;

import java.util.concurrent.ThreadLocalRandom;

/**
 * The W3C Trace Context of one call. Only the daemon records spans. The shim includes the trace id in its errors.
 *
 * @param traceId 32 hexadecimal digits, or null if the call is not sampled
 * @param spanId 16 hexadecimal digits, or null if the call is not sampled
 */
record Trace(String traceId, String spanId) {

    static final Metadata.Key<String> PARENT = Metadata.Key.of("traceparent", Metadata.ASCII_STRING_MARSHALLER);

    static final Trace NONE = new Trace(null, null);

    private static final String VERSION = "00";
    private static final String SAMPLED_FLAG = "01";

    /** Starts a trace with the given probability, from 0 to 1. Otherwise it returns {@link #NONE}. */
    static Trace begin(double probability) {
        ThreadLocalRandom random = ThreadLocalRandom.current();
        if (random.nextDouble() >= probability) {
            return NONE;
        }
        // Neither id may be zero, so each has its lowest bit set.
        String traceId = String.format("%016x%016x", random.nextLong(), random.nextLong() | 1);
        String spanId = String.format("%016x", random.nextLong() | 1);
        return new Trace(traceId, spanId);
    }

    /** Returns the gRPC headers that pass the trace to the daemon. */
    Metadata headers() {
        Metadata headers = new Metadata();
        if (traceId != null) {
            headers.put(PARENT, String.join("-", VERSION, traceId, spanId, SAMPLED_FLAG));
        }
        return headers;
    }

    /** Returns the suffix for error messages. */
    @Override
    public String toString() {
        return traceId == null ? "" : " (trace " + traceId + ")";
    }
}
