// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.grpc.Status;
import io.walbridge.agent.worker.LogThrottle;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.util.List;
import java.util.concurrent.atomic.AtomicReference;

/** Says in the broker's log that copies fail and why, and when they work again. Thread-safe. */
final class CopyFailureLog {
    private static final Logger LOG = LoggerFactory.getLogger(CopyFailureLog.class);

    private final LogThrottle throttle;
    /** Which the last line about a failure names, until it is stored: others may be while it still is refused. */
    private final AtomicReference<WalPartition> failing = new AtomicReference<>();

    CopyFailureLog(LogThrottle throttle) {
        this.throttle = throttle;
    }

    void failed(List<WalSection> sections, Throwable failure) {
        // Another reason is worth a line at once; a code of gRPC is one of 17, whatever the messages say.
        if (throttle.allows(Status.fromThrowable(failure).getCode())) {
            WalSection first = sections.get(0);
            failing.set(first.partition());
            LOG.warn("Cannot upload {} sections to the WAL, including {} from offset {}; retrying: {}",
                    sections.size(), first.partition(), first.from(), failure.toString());
            LOG.debug("Upload request failed", failure);
        }
    }

    void stored(List<WalSection> sections) {
        WalPartition failed = failing.get();
        if (failed != null && (!failed.led().stillLed() || contains(sections, failed))
                && failing.compareAndSet(failed, null)) {
            LOG.info("WAL upload has recovered");
        }
    }

    private static boolean contains(List<WalSection> sections, WalPartition partition) {
        return sections.stream().anyMatch(section -> section.partition().led().id().equals(partition.led().id()));
    }
}
