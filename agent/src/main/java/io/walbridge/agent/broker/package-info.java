// SPDX-License-Identifier: Apache-2.0
/**
 * The view of the local Kafka broker that several features share. It contains no feature of its own.
 *
 * <ul>
 *   <li>{@link BrokerHooks}, {@link PartitionHooks} and {@link LogHooks} are the three layers of shared hooks. {@link BrokerAdvice}
 *       passes the broker's startup, shutdown, leadership changes and appends to {@link BrokerEvents}.
 *   <li>{@link BrokerMetadata}, {@link BrokerState} and {@link DynamicConfig} read the cluster metadata and the configuration.
 *   <li>{@link BrokerProperties} decides which properties may come from the dynamic configuration.
 *   <li>{@link Broker} and {@link LeaderPartition} are the interfaces through which an upload reads the logs. Tests replace them.
 *   <li>{@link Requests} and {@link TaggedField} read Kafka's requests, and {@link RecordBatches} parses record batches.
 *   <li>{@link TopicRules} interprets the settings that select topics.
 * </ul>
 */
package io.walbridge.agent.broker;
