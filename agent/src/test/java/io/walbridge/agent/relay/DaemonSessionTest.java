// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import io.walbridge.proto.v1.SessionResponse;
import org.junit.jupiter.api.Test;

class DaemonSessionTest {
    /** A daemon that declines copies for another reason can still read, so the broker must keep using it as a follower. */
    @Test
    void onlyTheRouteToTheBucketsSuspendsTheRelay() {
        assertEquals(Reasons.NAT_ROUTE, suspensionFor("nat_route").reason());
        assertEquals(Reasons.ROUTE_CHECK, suspensionFor("route_check").reason());
        assertNull(suspensionFor("store_unavailable"));
        assertNull(suspensionFor(""));
    }

    private static Storage.Failure suspensionFor(String inlineReason) {
        return DaemonSession.suspensionOf(SessionResponse.newBuilder().setInlineReason(inlineReason).build());
    }
}
