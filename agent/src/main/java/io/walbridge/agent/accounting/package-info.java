// SPDX-License-Identifier: Apache-2.0

/**
 * The traffic accounting, which measures the bytes that each client and follower exchanges with this broker.
 * The commands {@code walbridge savings}, {@code exporter} and {@code status --cluster} read the results from every broker, through a
 * tagged field in DescribeCluster. Kafka's ACLs therefore apply, and the query needs no additional port.
 *
 * <p>{@link io.walbridge.agent.accounting.Accounting} receives Kafka's events through {@code AccountingEvents}, and builds the
 * responses that the package {@code query} sends. The counters themselves are in the package {@code ledger}.
 *
 * <ul>
 *   <li>{@code ProduceCounter} counts each append of a producer, on the request handler that has appended it. {@code LingerModel} and
 *       {@code BatchSampler} estimate what other producer settings would save.
 *   <li>{@code FetchCounter} counts each Fetch and ShareFetch response, on the thread that sends it.
 *   <li>{@code Overhead} computes the protocol's bytes around the records.
 *   <li>The thread {@code walbridge-accounting-0} does everything that is too expensive for Kafka's threads. It inspects the sampled
 *       batches, builds the response in {@code AccountCache}, and updates the rates of {@code ClientWindow} every second.
 *       A query that built its response on a request handler would escape the client's quota.
 * </ul>
 */
package io.walbridge.agent.accounting;
