// SPDX-License-Identifier: Apache-2.0
/**
 * The Java agent that adds Walbridge to a stock Kafka broker. This package connects all others, and none of them imports it.
 *
 * <p>A broker starts the agent in four steps:
 *
 * <ol>
 *   <li>{@code Agent.premain} runs before Kafka, and installs the {@code KafkaTransformer}.
 *   <li>While the JVM loads Kafka's classes, the transformer inlines the advice of each {@code Feature} into them.
 *   <li>When Kafka has created its ReplicaManager, {@code AgentLifecycle} lets {@code FeatureSupport} decide which features may run.
 *   <li>{@code AgentRuntime} starts those features on a thread of its own, and stops them when the broker shuts down.
 * </ol>
 *
 * <p>A feature that cannot run is disabled, and the broker continues without it. The package {@code hook} defines the
 * terms hook and advice.
 */
package io.walbridge.agent;
