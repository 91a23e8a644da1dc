// SPDX-License-Identifier: Apache-2.0

/**
 * A deterministic simulator of Kafka clusters with Walbridge (ADR 35).
 *
 * <ul>
 *   <li>{@code runtime} runs one thread at a time, and keeps the clock. {@code rewrite} redirects clocks, monitors and random numbers to it.
 *   <li>{@code network} and {@code storage} model TCP, the buckets and the daemon.
 *   <li>{@code plan} draws the {@code cluster}, the {@code workload} and each {@code fault} from a seed. Most seeds have no outage, because
 *       an outage justifies long stalls, and so hides bugs.
 *   <li>{@code wire}, {@code observe} and {@code check} parse every packet and log line, and check the invariants.
 * </ul>
 */
package io.walbridge.simulator;
