// SPDX-License-Identifier: Apache-2.0

/**
 * The shim: an implementation of KIP-1176's {@link org.apache.kafka.server.log.remote.storage.RemoteWalStorageManager} that
 * translates each call into a gRPC call to the Walbridge daemon, over a Unix socket. It never retries; its callers do.
 *
 * <p>{@link io.walbridge.shim.GrpcRemoteWalStorageManager} is the entry point. It calls the daemon through
 * {@link io.walbridge.shim.WalClient}. {@link io.walbridge.shim.ProtoMapping} converts the metadata, and {@code StatusMapping}
 * the errors. The glossary defines <em>copy</em>, <em>section</em> and <em>location</em>.
 *
 * <p>Kafka 4.3 moved the record classes to {@code org.apache.kafka.common.record.internal}. This package refers to them
 * only in erased generics and, in {@code BrokerRecords}, by reflection.
 */
package io.walbridge.shim;
