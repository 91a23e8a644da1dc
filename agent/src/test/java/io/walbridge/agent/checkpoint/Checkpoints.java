// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;

/** Gives other test packages access to checkpoint files. */
public final class Checkpoints {
    private Checkpoints() {}

    public static List<UploadPosition> read(Path logDirectory) throws IOException {
        return new CheckpointFile(logDirectory).read();
    }
}
