// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.grpc.Status;
import io.walbridge.agent.worker.LogThrottle;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.List;
import java.util.concurrent.atomic.AtomicReference;

/** Logs upload failures, rate-limited, and the subsequent recovery. Thread-safe. */
final class UploadFailureLog {
    private static final Logger LOG = LoggerFactory.getLogger(UploadFailureLog.class);

    private final LogThrottle throttle;
    /** The partition in the last logged failure. Only its own upload counts as a recovery. */
    private final AtomicReference<WalPartition> failing = new AtomicReference<>();

    UploadFailureLog(LogThrottle throttle) {
        this.throttle = throttle;
    }

    void failed(List<WalSection> sections, Throwable failure) {
        // Throttle by gRPC status code, so that a new cause is logged immediately.
        if (throttle.allows(Status.fromThrowable(failure).getCode())) {
            WalSection first = sections.get(0);
            failing.set(first.partition());
            LOG.warn("Cannot upload {} sections to the WAL, including {} from offset {}; retrying: {}",
                    sections.size(), first.partition(), first.from(), failure.toString());
            LOG.debug("Upload request failed", failure);
        }
    }

    /** Logs the failure of an upload that is not retried. */
    void dropped(Throwable failure) {
        if (throttle.allows(UploadFailureLog.class)) {
            LOG.warn("Cannot upload the records of relayed partitions; followers receive them across AZs: {}",
                    failure.toString());
        }
    }

    void stored(List<WalSection> sections) {
        WalPartition failed = failing.get();
        if (failed != null && (!failed.leader().isStillLeader() || contains(sections, failed))
                && failing.compareAndSet(failed, null)) {
            LOG.info("Backup has recovered");
        }
    }

    private static boolean contains(List<WalSection> sections, WalPartition partition) {
        return sections.stream().anyMatch(section -> section.partition().leader().id().equals(partition.leader().id()));
    }
}
