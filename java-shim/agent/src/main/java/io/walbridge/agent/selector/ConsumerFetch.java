// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.network.ClientInformation;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.RequestContext;

/**
 * What the selector needs to know about a consumer's Fetch request.
 *
 * @param connection identifies the consumer, because many consumers can share a client id and an address
 * @param library the name and version of the client's library (KIP-511)
 * @param listener the listener that the consumer has connected to, which a follower must also have
 * @param zone the zone of the consumer's rack or, if it sends none, of its subnet; null if it is unknown
 * @param isRedirectable whether the consumer may be given a preferred read replica. A consumer that sends a rack has opted in. Any
 *     other consumer needs a library that can be sent back.
 */
record ConsumerFetch(String connection, String clientId, ClientInformation library, String listener, String zone,
        boolean hasRack, boolean isRedirectable, boolean isReadCommitted, int maxWaitMs) {
    /** The first Fetch version with a preferred read replica (KIP-392). */
    private static final short MIN_VERSION = 11;

    /** Returns null for the request of a replica, or of a consumer with an older Fetch version. */
    static ConsumerFetch of(RequestContext context, FetchRequest request, Zones zones) {
        if (request.replicaId() != FetchRequest.CONSUMER_REPLICA_ID || request.version() < MIN_VERSION) {
            return null;
        }
        boolean hasRack = request.rackId() != null && !request.rackId().isEmpty();
        String zone = hasRack ? zones.ofRack(request.rackId()) : zones.ofAddress(context.clientAddress);
        boolean isRedirectable = hasRack || ClientLibraries.canLeaveFollower(context.clientInformation);
        boolean isReadCommitted = request.isolationLevel() == IsolationLevel.READ_COMMITTED;
        return new ConsumerFetch(context.connectionId, context.clientId(), context.clientInformation, context.listenerName.value(),
                zone, hasRack, isRedirectable, isReadCommitted, request.maxWait());
    }
}
