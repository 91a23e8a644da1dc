// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

import io.walbridge.agent.ledger.Entry;
import io.walbridge.agent.ledger.Key;
import io.walbridge.agent.zones.Zones;
import io.walbridge.proto.v1.Direction;
import org.apache.kafka.common.requests.RequestContext;

import java.util.Objects;

/** Derives from a request how the ledger identifies its client. */
final class ClientKeys {
    private ClientKeys() {}

    /** @param zone the client's zone, or "" if it is unknown */
    static Key.Client key(Direction direction, String zone, String topic, RequestContext context) {
        return new Key.Client(direction, zone, topic, context.principal.getName(), context.clientId(),
                context.clientInformation.softwareName(), context.clientInformation.softwareVersion());
    }

    /** Returns the source of a request that has no rack. */
    static Entry.Source source(RequestContext context, Zones zones) {
        return source(context, zones, "", /* isRackKnown= */ false);
    }

    static Entry.Source source(RequestContext context, Zones zones, String rack, boolean isRackKnown) {
        String addressZone = Objects.requireNonNullElse(zones.ofAddress(context.clientAddress), "");
        return new Entry.Source(context.clientAddress, addressZone, rack, isRackKnown);
    }
}
