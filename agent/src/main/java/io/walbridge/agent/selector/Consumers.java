// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import io.walbridge.agent.broker.ClientText;
import io.walbridge.agent.zones.Zones;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.RequestContext;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Describes the Fetch requests of consumers, for the selector and for the accounting. Thread-safe.
 *
 * <p>A client chooses its id and the name of its library, and each can have 32 KB. The accounting runs after Kafka has charged the
 * request's quota, so work that grows with those texts would be free for the client. A client is therefore classified from
 * truncated text, and only once for each connection. It is classified again if its id or the settings change.
 */
public final class Consumers {
    /** The first Fetch version with a preferred read replica (KIP-392). */
    private static final short MIN_VERSION = 11;
    private static final int MAX_CONNECTIONS = 100_000;
    /** A connection is forgotten when it has sent no fetch for this long. */
    private static final Duration RETENTION = Duration.ofMinutes(1);

    private final Zones zones;
    private final SelectorConfig config;
    private final ExpiringMap<String, AtomicReference<Classification>> connections =
            new ExpiringMap<>(MAX_CONNECTIONS, RETENTION, System.nanoTime());

    /** A client, as it was classified under some settings. */
    private record Classification(ConsumerFetch.Client client, SelectorConfig.Values settings) {}

    public Consumers(Zones zones, SelectorConfig config) {
        this.zones = zones;
        this.config = config;
    }

    /** Whether a consumer's Fetch version and library allow a redirect. */
    public boolean isRedirectable(RequestContext context, FetchRequest request) {
        ConsumerFetch consumer = describe(context, request);
        return consumer != null && consumer.isRedirectable();
    }

    /** Returns null for the request of a replica, or of a consumer with an older Fetch version. */
    ConsumerFetch describe(RequestContext context, FetchRequest request) {
        if (request.replicaId() != FetchRequest.CONSUMER_REPLICA_ID || request.version() < MIN_VERSION) {
            return null;
        }
        String rack = ClientText.truncate(request.rackId());
        boolean hasRack = !rack.isEmpty();
        String zone = hasRack ? zones.ofRack(rack) : zones.ofAddress(context.clientAddress);
        boolean isReadCommitted = request.isolationLevel() == IsolationLevel.READ_COMMITTED;
        return new ConsumerFetch(context.connectionId, clientOf(context), context.listenerName.value(), zone, hasRack,
                isReadCommitted, request.maxWait());
    }

    private ConsumerFetch.Client clientOf(RequestContext context) {
        SelectorConfig.Values settings = config.values();
        // One character more than the longest id that a pattern can select is enough to recognize a longer id.
        String id = ClientText.truncate(context.clientId(), NameFilter.MAX_NAME_LENGTH + 1);
        AtomicReference<Classification> slot = Objects.requireNonNullElseGet(
                connections.getOrCreate(context.connectionId, System.nanoTime(), AtomicReference::new), AtomicReference::new);
        Classification previous = slot.get();
        if (previous != null && previous.settings == settings && previous.client.id().equals(id)) {
            return previous.client;
        }

        String name = ClientText.truncate(context.clientInformation.softwareName());
        String version = ClientText.truncate(context.clientInformation.softwareVersion());
        boolean isLibrarySafe = settings.libraries().contains(name, version);
        boolean wasLibrarySafe = settings.pastLibraries().contains(name, version);
        ConsumerFetch.Client client =
                new ConsumerFetch.Client(id, name + " " + version, settings.clients().accepts(id), isLibrarySafe, wasLibrarySafe);
        slot.set(new Classification(client, settings));
        return client;
    }
}
