// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertThrowsExactly;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.Status;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalFencedException;
import org.apache.kafka.server.log.remote.storage.RemoteWalRejectedException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.EnumSource.Mode;

class StatusMappingTest extends DaemonTest {

    @ParameterizedTest
    @EnumSource(value = Status.Code.class, mode = Mode.EXCLUDE, names = "OK")
    void everyCodeHasItsException(Status.Code code) {
        daemon.faults.status = FakeDaemon.error(code, "REASON", "zone a: append 01J: too bad");
        var e = assertThrowsExactly(expected(code), this::copySmall);
        assertTrue(e.getMessage().endsWith(": " + code + " (REASON): zone a: append 01J: too bad"), e.getMessage());
    }

    @Test
    void mapsFencedToRemoteWalFencedException() {
        daemon.faults.status = FakeDaemon.error(Status.Code.FAILED_PRECONDITION, "FENCED", "restored on host b");
        assertThrows(RemoteWalFencedException.class, this::copySmall);
    }

    private static Class<? extends Throwable> expected(Status.Code code) {
        return switch (code) {
            case INVALID_ARGUMENT -> RemoteWalRejectedException.class;
            case NOT_FOUND -> RemoteResourceNotFoundException.class;
            case UNAVAILABLE, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, ABORTED -> retriable();
            default -> RemoteStorageException.class;
        };
    }

    /** RetriableRemoteStorageException exists since Kafka 4.2. */
    private static Class<? extends Throwable> retriable() {
        String name = "org.apache.kafka.server.log.remote.storage.RetriableRemoteStorageException";
        try {
            return Class.forName(name).asSubclass(Throwable.class);
        } catch (ClassNotFoundException e) {
            assertDoesNotThrow(() -> Class.forName("org.apache.kafka.common.record.Records"), // Moved in 4.3.
                    name + " is missing from a Kafka that has it");
            return RemoteStorageException.class;
        }
    }
}
