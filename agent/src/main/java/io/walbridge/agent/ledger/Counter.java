// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.ledger;

/**
 * The numbers that an {@link Entry} counts. They are the fields of TrafficCounters, and must stay in the order of those fields'
 * numbers. The file traffic.proto explains each of them.
 */
public enum Counter {
    BYTES,
    AVOIDED_BYTES,
    LEADER_ONLY_BYTES,
    BATCHES,
    ACKS_ALL_BYTES,
    TRANSACTIONAL_BYTES,
    SAMPLED_BYTES,
    UNKEYED_BYTES,
    COMPRESSIBLE_BYTES,
    PROTOCOL_BYTES,
    WRITES,
    ENCRYPTED_WRITES,
    CONFIRMED_BYTES,
    RECORDS,
    MERGEABLE_BATCHES,
    GZIP_COMPRESSIBLE_BYTES
}
