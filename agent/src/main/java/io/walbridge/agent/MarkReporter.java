// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent;

import io.walbridge.agent.broker.MetadataLog;
import io.walbridge.agent.worker.LogThrottle;
import io.walbridge.proto.frame.v1.Mark;
import io.walbridge.proto.v1.BrokerProcess;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Adds marks to the agent's reports. A <em>mark</em> identifies a batch of the cluster's metadata log. The daemon compares the marks
 * with those in the buckets, to keep a clone of the cluster away from the original's backup (ADR 19). Not thread-safe.
 */
final class MarkReporter {
    private static final Logger LOG = LoggerFactory.getLogger(MarkReporter.class);

    private final MetadataLog log;
    private final LogThrottle throttle = new LogThrottle(Duration.ofMinutes(1));
    /** The offsets that the daemon has last named. */
    private Set<Long> wanted = Set.of();
    /** The marks at those offsets. A committed batch never changes, so each is read once. */
    private final Map<Long, Mark> found = new HashMap<>();

    MarkReporter(MetadataLog log) {
        this.log = log;
    }

    /** Takes the offsets in a response of the daemon, and returns whether any of them is new. */
    boolean want(List<Long> offsets) {
        boolean hasNewOffset = !wanted.containsAll(offsets);
        wanted = Set.copyOf(offsets);
        found.keySet().retainAll(wanted);
        return hasNewOffset;
    }

    /** Adds the marks up to the offset that the broker has applied. Kafka may still truncate the batches after it. */
    void addTo(BrokerProcess.Builder process, long appliedOffset) {
        try {
            for (long offset : wanted) {
                if (offset <= appliedOffset && !found.containsKey(offset)) {
                    found.put(offset, log.read(offset));
                }
            }
            process.setApplied(log.read(appliedOffset));
        } catch (IOException e) { // Kafka may just have deleted a segment.
            if (throttle.allows(MarkReporter.class)) {
                LOG.warn("Cannot read the metadata log; the backup's pins are not stored until a retry succeeds: {}", e.toString());
            }
        }
        process.addAllFound(found.values());
    }
}
