// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import java.util.List;
import java.util.Map;

/**
 * The backup's JMX interface, registered as {@code walbridge:type=Backup}. Counters accumulate since the
 * broker started. Gauges are 0 or empty while the upload is disabled.
 */
public interface BackupMXBean {
    boolean isEnabled();

    /** The patterns in walbridge.backup.topics and walbridge.backup.sync.topics. */
    List<String> getTopics();

    /** The selected topics that cannot be uploaded, with the reasons. */
    Map<String, String> getIneligibleTopics();

    /**
     * Synchronous partitions whose acks wait for an upload that is not running, or has stored nothing for five seconds. Unlike
     * the other gauges, it is also reported while the upload is disabled.
     */
    int getStalledPartitions();

    /** Successful upload requests. Each contains sections of one or more partitions. */
    long getUploadRequests();

    /** Failed upload requests, which are retried. */
    long getFailedUploadRequests();

    /** Sections uploaded. */
    long getSections();

    /** Records uploaded, including transaction markers. */
    long getRecords();

    /** Bytes of record batches uploaded. */
    long getBytes();

    /** Offsets missing from the backup because retention deleted them before the upload. */
    long getSkippedRecords();

    /** Bytes read from the logs but not yet uploaded. */
    long getBufferedBytes();

    /** Partitions being uploaded. */
    int getPartitions();

    /** Records not yet uploaded, summed over all partitions. */
    long getLagRecords();

    /**
     * The stored start offset by topic-partition: the offset at which the upload began in this leader epoch. It does
     * not advance when expired objects are deleted.
     */
    Map<String, Long> getStoredStarts();

    /** The stored end offset by topic-partition. */
    Map<String, Long> getStoredEnds();

    /** The exclusive end offset of the durable range that begins at the stored start, or -1 if not being uploaded. */
    long storedEnd(String topic, int partition);
}
