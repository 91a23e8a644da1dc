// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

/**
 * What the selector needs to know about a consumer's Fetch request.
 *
 * @param connection identifies the consumer, because many consumers can share a client id and an address
 * @param listener the listener that the consumer has connected to, which a follower must also have
 * @param zone the zone of the consumer's rack or, if it sends none, of its subnet; null if it is unknown
 * @param hasRack whether the consumer sends {@code client.rack}, with which it has opted in to redirects
 */
record ConsumerFetch(String connection, Client client, String listener, String zone, boolean hasRack, boolean isReadCommitted,
        int maxWaitMs) {

    /**
     * The client at the other end of a connection. Its texts are truncated.
     *
     * @param software the name and the version of its library (KIP-511)
     * @param isSelected whether the lists of included and excluded client ids select it
     * @param isLibrarySafe whether its library is one of the {@link SafeLibraries}
     * @param wasLibrarySafe whether its library has been one of them at any time since the broker started
     */
    record Client(String id, String software, boolean isSelected, boolean isLibrarySafe, boolean wasLibrarySafe) {}

    /** Whether a leader may redirect the consumer. */
    boolean isRedirectable() {
        return hasRack || client.isLibrarySafe;
    }

    /** Whether a follower may send the consumer back. That remains true after the operator has removed its library from the list. */
    boolean canBeSentBack() {
        return hasRack || client.wasLibrarySafe;
    }
}
