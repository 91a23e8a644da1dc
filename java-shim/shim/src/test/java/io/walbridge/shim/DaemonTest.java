// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** Starts a fake daemon for each test, and connects a storage manager to it. */
@Timeout(60)
abstract class DaemonTest {

    @TempDir
    Path dir;
    FakeDaemon daemon;
    GrpcRemoteWalStorageManager manager;

    @BeforeEach
    void startDaemon() throws IOException {
        daemon = new FakeDaemon(dir.resolve("s"));
        configure();
    }

    @AfterEach
    void stopDaemon() {
        manager.close();
        daemon.close();
    }

    /** Replaces the manager; {@code settings} are pairs of key and value. */
    void configure(Object... settings) {
        if (manager != null) {
            manager.close();
        }
        manager = new GrpcRemoteWalStorageManager();
        manager.configure(Fixture.settings(daemon.socket, settings));
    }

    /** Copies the records with segment metadata, and returns their stored segments. */
    List<RemoteWalLogSegmentMetadata> copy(Object... records) throws RemoteStorageException {
        var segments = Fixture.segments(records.length);
        return Fixture.copied(segments,
                manager.copyLogSegmentData(Fixture.combined(segments), TestRecords.list(records), segments));
    }

    /** Copies with the KIP's method, which has no segment metadata and always sends the bytes. */
    RemoteWalLogSegmentMetadata copyWithKipMethod(Object records) throws RemoteStorageException {
        var segments = Fixture.segments(1);
        return Fixture.copied(segments,
                manager.copyLogSegmentData(Fixture.combined(segments), TestRecords.list(records))).get(0);
    }

    /** Copies one section of ten bytes. */
    RemoteWalLogSegmentMetadata copySmall() throws Exception {
        return copy(TestRecords.inMemory(new byte[10])).get(0);
    }

    byte[] fetch(RemoteWalLogSegmentMetadata segment) throws Exception {
        return fetch(segment, 0, Integer.MAX_VALUE);
    }

    byte[] fetch(RemoteWalLogSegmentMetadata segment, int start, int end) throws Exception {
        try (var stream = manager.fetchLogSegment(segment, start, end)) {
            return stream.readAllBytes();
        }
    }

    void assertCancelled() throws InterruptedException {
        assertTrue(daemon.cancelled.await(30, TimeUnit.SECONDS), "the call was not cancelled");
    }
}
