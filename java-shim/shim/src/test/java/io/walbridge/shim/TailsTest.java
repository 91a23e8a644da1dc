// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import io.walbridge.proto.v1.ReadTailsRequest;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** ReadTails has an idle timeout instead of a deadline, because it may scan every frame index. */
@Timeout(60)
class TailsTest extends DaemonTest {

    private static final ByteString TAIL = ByteString.copyFromUtf8("records");

    @BeforeEach
    void store() {
        daemon.extents.put(ByteString.copyFromUtf8("e"), TAIL);
    }

    @Test
    void keepalivesResetTheIdleTimeout() throws Exception {
        daemon.faults.scanTime = Duration.ofSeconds(5);
        assertEquals(List.of(TAIL), read(Duration.ofSeconds(4)), "keepalives must not reach the handler");
    }

    @Test
    void failsAfterTheIdleTimeout() throws Exception {
        daemon.faults.hang = true;
        var e = assertThrows(RemoteStorageException.class, () -> read(Duration.ofMillis(100)));
        assertTrue(e.getMessage().contains("DEADLINE_EXCEEDED"), e.getMessage());
        assertTrue(daemon.cancelled.await(30, TimeUnit.SECONDS), "the call was not cancelled");
    }

    private List<ByteString> read(Duration idleTimeout) throws RemoteStorageException {
        List<ByteString> chunks = new ArrayList<>();
        try (var client = Fixture.client(daemon.socket)) {
            client.status(Duration.ofSeconds(30)); // Connect before the timeout starts.
            client.tails(ReadTailsRequest.getDefaultInstance(), idleTimeout, tail -> chunks.add(tail.getChunk()));
        }
        return chunks;
    }
}
