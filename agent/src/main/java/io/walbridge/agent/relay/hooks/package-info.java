// SPDX-License-Identifier: Apache-2.0

/**
 * Attaches the relay to Kafka. All access to Kafka's internal classes is here, so that the package {@code relay} has only the
 * decisions, and can be tested without a broker.
 *
 * <p>{@code RelayAdvice} is woven into Kafka, and calls the static methods of {@code FetcherEvents}. {@code RelayHooks} has the
 * method handles with which the other classes call Kafka. Their {@code invokeExact} calls need the casts exactly as they are
 * written, and a parameter of type {@code Object} stands for a class of Kafka that the agent cannot name at compile time.
 * {@code ClusterView} creates the following classes.
 *
 * <ul>
 *   <li>{@code FetchPath} passes the fetches of followers to the relay's {@code FollowerFetches}. It runs on the leader's request
 *       handlers, and on whichever thread completes a delayed fetch.
 *   <li>{@code LeaderTraffic} counts appends on the appending threads, and samples the leader's partitions on the router's thread.
 *   <li>{@code FetcherPool} moves partitions between replica fetchers. It runs on the mover's thread, and never on a fetcher.
 *   <li>{@code FollowerLog} appends large relayed fetches in parts. It runs on the replica fetcher threads, as does the relay's
 *       {@code ReplicaFetchers}.
 * </ul>
 */
package io.walbridge.agent.relay.hooks;
