// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.walbridge.agent.daemon.DaemonClient;
import io.walbridge.proto.v1.AgentResponse;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.GrpcRemoteWalStorageManagerConfig;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

import java.nio.file.Path;
import java.util.Map;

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

    @Test
    void answersAStatusRequestAtOnceWithoutADaemon(@TempDir Path dir) {
        var config = new GrpcRemoteWalStorageManagerConfig(
                Map.of("target", "unix://" + dir.resolve("none"), "cluster.id", "c", "broker.id", "1"));
        var session = new DaemonSession(new DaemonClient(config, "session"), () -> {});
        assertFalse(session.status().getNeedsDaemon());

        session.report(SessionRequest.newBuilder().setEnabled(true).build());
        AgentResponse status = session.status();
        assertFalse(status.getPending());
        assertTrue(status.getNeedsDaemon());
        assertTrue(status.getError().contains("cannot find the Unix socket"), status.getError());
    }
}
