// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.upload.UploadCursor;
import io.walbridge.proto.v1.SyncPartition;

import java.util.List;

/**
 * Keeps the high watermark of each <em>synchronous</em> partition at or below the offset up to which its upload is stored
 * (ADR 8). It lives as long as the broker, so the high watermark does not rise while the backup is not running. Thread-safe.
 */
public interface WatermarkCap {
    /** The cap of a broker that cannot run the synchronous backup. It selects nothing. */
    WatermarkCap NONE = new WatermarkCap() {
        @Override
        public boolean selects(String topic) {
            return false;
        }

        @Override
        public void follow(UploadCursor upload) {
            throw new IllegalStateException(upload + " is not selected");
        }

        @Override
        public long missingUploads() {
            return 0;
        }

        @Override
        public List<SyncPartition> describe(Broker broker) {
            return List.of();
        }
    };

    /** Whether walbridge.backup.sync.topics selects a topic. */
    boolean selects(String topic);

    /**
     * Lets the partition's high watermark follow the stored end of an upload, until that upload stops.
     *
     * @param upload has not begun, starts at or below the high watermark, and never skips records that are not committed
     */
    void follow(UploadCursor upload);

    /** Returns a number that increases whenever a high watermark is held back because its partition has no upload. */
    long missingUploads();

    /** Returns the synchronous partitions that the broker leads, with the stalled ones first. */
    List<SyncPartition> describe(Broker broker);
}
