// SPDX-License-Identifier: Apache-2.0

/**
 * A deterministic simulator of Kafka clusters with Walbridge. Real brokers, agents and clients run in one JVM in virtual time, so
 * a run can assert bounds on stalls, which a cluster on shared cores cannot. If a bound is exceeded, the plan is rerun on stock Kafka,
 * and fails only if that does better. The daemon is a model, but {@code integration/simulator/store} runs its real fencing and pins.
 *
 * <ul>
 *   <li>{@code runtime} runs one thread at a time, and keeps the clock. {@code rewrite} redirects the JDK to it.
 *   <li>{@code network} and {@code storage} model TCP, the buckets and the daemon.
 *   <li>{@code plan} draws the {@code cluster}, the {@code workload} and each {@code fault} from a seed. Most seeds have no outage, because
 *       an outage justifies long stalls, and so hides bugs.
 *   <li>{@code wire}, {@code observe} and {@code check} parse every packet and log line, and check the invariants.
 * </ul>
 */
package io.walbridge.simulator;
