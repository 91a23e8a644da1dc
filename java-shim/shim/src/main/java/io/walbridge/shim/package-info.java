/**
 * Implements {@link org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager} with gRPC calls to the
 * Walbridge daemon. Retries are left to the caller.
 *
 * <p>Kafka 4.3 moved the record classes to {@code org.apache.kafka.common.record.internal}. This package refers to them
 * only in erased generics and, in {@link io.walbridge.shim.BrokerRecords}, by reflection.
 */
package io.walbridge.shim;
