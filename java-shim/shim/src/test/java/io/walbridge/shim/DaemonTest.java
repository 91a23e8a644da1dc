// SPDX-License-Identifier: Apache-2.0
package io.walbridge.shim;

import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.io.TempDir;

import java.io.IOException;
import java.nio.file.Path;

/** Starts a fake daemon for each test. */
abstract class DaemonTest {

    @TempDir
    Path dir;
    FakeDaemon daemon;

    @BeforeEach
    void startDaemon() throws IOException {
        daemon = new FakeDaemon(dir.resolve("s"));
    }

    @AfterEach
    void stopDaemon() {
        daemon.close();
    }
}
