// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.grpc.Status;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.TopicIdPartition;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.List;
import java.util.concurrent.atomic.AtomicReference;

/** Logs the failures of uploads that are retried, at a limited rate, and then the end of the outage. Thread-safe. */
final class UploadFailureLog {
    private static final Logger LOG = LoggerFactory.getLogger(UploadFailureLog.class);

    private final LogThrottle throttle;
    /** The partition that the last warning named, or null. The successes of other partitions do not end the outage. */
    private final AtomicReference<UploadCursor> failingPartition = new AtomicReference<>();

    UploadFailureLog(LogThrottle throttle) {
        this.throttle = throttle;
    }

    void failed(List<PendingSection> sections, Throwable failure) {
        // Each gRPC status code is throttled separately, so that a new cause is logged immediately.
        Status.Code cause = Status.fromThrowable(failure).getCode();
        if (!throttle.allows(cause)) {
            return;
        }
        PendingSection first = sections.get(0);
        failingPartition.set(first.partition());
        LOG.warn("Cannot upload {} sections, including {} from offset {}; retrying: {}",
                sections.size(), first.partition(), first.from(), failure.toString());
        LOG.debug("Upload request failed", failure);
    }

    /** Logs the end of an outage once, when the failing partition is among the stored sections or has a new leader. */
    void stored(List<PendingSection> sections) {
        UploadCursor failing = failingPartition.get();
        if (failing == null) {
            return;
        }
        boolean isOver = !failing.leader().isStillLeader() || contains(sections, failing);
        if (isOver && failingPartition.compareAndSet(failing, null)) {
            LOG.info("Backup has recovered");
        }
    }

    private static boolean contains(List<PendingSection> sections, UploadCursor partition) {
        TopicIdPartition id = partition.leader().id();
        return sections.stream().anyMatch(section -> section.partition().leader().id().equals(id));
    }
}
