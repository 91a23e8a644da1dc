// SPDX-License-Identifier: Apache-2.0

/**
 * The broker's one table of traffic.
 *
 * <p>{@link io.walbridge.agent.ledger.Ledger} maps each {@code Key}, which is a client or a follower together with a topic, to an
 * {@code Entry} with one number for each {@code Counter}. Every entry also adds to a <em>total</em>, which has neither a client nor a
 * topic. The totals are exact, while the smallest entries are evicted when the table is full.
 *
 * <p>The package has no thread of its own. The accounting and the relay write to the table on the threads that append records and
 * send responses. The accounting's thread reads it for the CLI, and the relay's router reads it for the daemon.
 */
package io.walbridge.agent.ledger;
