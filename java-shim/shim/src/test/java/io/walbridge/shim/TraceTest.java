// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.Status;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.Test;

import java.util.HashSet;
import java.util.List;
import java.util.stream.IntStream;

class TraceTest extends DaemonTest {

    @Test
    void tracingIsDisabledByDefault() throws Exception {
        assertEquals(10, fetch(copySmall()).length);
        daemon.faults.status = FakeDaemon.error(Status.Code.UNAVAILABLE, "UNAVAILABLE", "down");
        var e = assertThrows(RemoteStorageException.class, this::copySmall);
        assertFalse(e.getMessage().contains("trace"), e.getMessage());
        assertEquals(List.of("", "", ""), List.copyOf(daemon.traces));
    }

    @Test
    void eachCallStartsItsOwnTrace() throws Exception {
        configure("trace.sample", 1);
        assertEquals(10, fetch(copySmall()).length);
        assertEquals(2, new HashSet<>(daemon.traces).size(), daemon.traces.toString());
        for (String parent : daemon.traces) {
            assertTrue(parent.matches("00-[0-9a-f]{32}-[0-9a-f]{16}-01"), parent);
        }
    }

    @Test
    void errorNamesItsTrace() throws Exception {
        daemon.faults.status = FakeDaemon.error(Status.Code.UNAVAILABLE, "UNAVAILABLE", "down");
        configure("trace.sample", 1);
        var e = assertThrows(RemoteStorageException.class, this::copySmall);
        String trace = daemon.traces.element().split("-")[1];
        assertTrue(e.getMessage().contains("(trace " + trace + ")"), e.getMessage());
    }

    @Test
    void honorsTheSampleRatio() {
        long begun = IntStream.range(0, 10_000).filter(i -> Trace.begin(0.1) != Trace.NONE).count();
        assertTrue(begun > 700 && begun < 1_300, begun + " of 10,000 at 10 %");
    }
}
