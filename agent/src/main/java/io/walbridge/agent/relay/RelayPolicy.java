// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.relay.RelayIndex.Result;
import io.walbridge.agent.upload.DirtyPartitions;
import io.walbridge.agent.upload.PendingSection;
import io.walbridge.agent.upload.SectionUploader;
import io.walbridge.agent.upload.SectionUploader.Entry;
import io.walbridge.agent.upload.StoredSection;
import io.walbridge.agent.upload.UploadCursor;
import io.walbridge.agent.upload.UploadPolicy;
import io.walbridge.agent.worker.LogThrottle;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteWalDeclinedException;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;

/**
 * The upload policy of relayed partitions. They start at the log end, skip a backlog, and are never retried,
 * because followers receive missing batches inline.
 *
 * <p>Records are uploaded when they are appended, and not when a follower fetches them. Otherwise each fetch would wait for a write and
 * a read, during which more records would accumulate, and make the next fetch slower still.
 */
final class RelayPolicy implements UploadPolicy {
    /** An upload that is further behind the log end than this is of no use to in-sync followers. */
    private static final Duration MAX_LAG = Duration.ofMillis(500);
    /** How often leadership is checked while there are no appends. */
    private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
    private static final Duration IDLE_INTERVAL = Duration.ofMinutes(1);

    private static final Logger LOG = LoggerFactory.getLogger(RelayPolicy.class);

    private final Broker broker;
    private final DirtyPartitions dirtyPartitions;
    private final RelayIndex index;
    private final LogThrottle throttle;
    private final Map<LeaderPartition, UploadCursor> uploads = new ConcurrentHashMap<>();
    private volatile Map<Uuid, Set<Integer>> topics = Map.of();
    /** The names of the keys of {@link #uploads}. */
    private volatile Set<TopicPartition> uploadedNames = Set.of();
    /** Set by an append to a log that has replaced an uploaded one. A move to another log directory has no other event. */
    private volatile boolean hasLogMoved;
    /** A permit ends the current upload interval. */
    private final Semaphore intervalEnd = new Semaphore(0);

    // The remaining fields belong to the scanner's thread.
    private Map<Uuid, Set<Integer>> seenTopics = Map.of();
    private long seenVersion = -1;
    private long lagCheckedAt = System.nanoTime();
    private Map<UploadCursor, Long> logEndAtLastCheck = Map.of();

    RelayPolicy(Broker broker, DirtyPartitions dirtyPartitions, RelayIndex index, LogThrottle throttle) {
        this.index = index;
        this.throttle = throttle;
        this.broker = broker;
        this.dirtyPartitions = dirtyPartitions;
    }

    /** See {@link RelayUpload#setTopics}. Does not block. */
    void setTopics(Map<Uuid, Set<Integer>> relayed) {
        topics = relayed;
        dirtyPartitions.wake();
    }

    /** See {@link RelayUpload#endInterval}. Does not block. */
    void endInterval(TopicPartition partition) {
        if (uploadedNames.contains(partition)) {
            endInterval();
        }
    }

    /** Wakes the scanner, if it is waiting for the next upload. */
    void endInterval() {
        intervalEnd.release();
    }

    /** Removes the append listeners, once the engine has stopped. */
    void stopUploads() {
        uploads.keySet().forEach(this::end);
    }

    private void end(LeaderPartition leader) {
        UploadCursor upload = uploads.remove(leader);
        if (upload != null) { // A scanner that outlasts its stop may have ended it too.
            upload.stop();
            index.end(leader);
        }
    }

    @Override
    public void refresh(long now) {
        intervalEnd.drainPermits(); // This scan finds the markers that have been appended so far.
        Map<Uuid, Set<Integer>> relayed = topics;
        long version = broker.leadershipVersion();
        if (relayed == seenTopics && version == seenVersion && !hasLogMoved) {
            return;
        }
        hasLogMoved = false;
        Set<LeaderPartition> leaders = new HashSet<>(broker.leaderPartitions(relayed.keySet()));
        leaders.removeIf(leader -> !leader.isReplicated()
                || relayed.get(leader.id().topicId()).contains(leader.id().partition()));
        uploads.keySet().stream().filter(leader -> !leaders.contains(leader)).toList().forEach(this::end);
        leaders.forEach(leader -> uploads.computeIfAbsent(leader, this::begin));
        uploadedNames = leaders.stream().map(leader -> leader.id().topicPartition()).collect(Collectors.toSet());
        seenTopics = relayed;
        seenVersion = version;
    }

    private UploadCursor begin(LeaderPartition leader) {
        long logEnd = leader.logEndOffset();
        // The upload starts at the log end, so all of its batches have the current leader epoch.
        NavigableMap<Integer, Long> epochHistory = new TreeMap<>(Map.of(leader.leaderEpoch(), logEnd));
        UploadCursor upload = new UploadCursor(leader, epochHistory, dirtyPartitions, logEnd);
        upload.setAppendListener(() -> {
            if (!leader.isCurrent()) {
                hasLogMoved = true;
            }
        });
        index.begin(leader, logEnd);
        upload.begin();
        return upload;
    }

    private void skipLaggingUploads(Collection<UploadCursor> unread) {
        Map<UploadCursor, Long> logEnds = new HashMap<>();
        for (UploadCursor upload : unread) {
            long end = upload.leader().logEndOffset();
            logEnds.put(upload, end);
            if (upload.nextOffset() < logEndAtLastCheck.getOrDefault(upload, 0L)) {
                upload.skipTo(end);
            }
        }
        logEndAtLastCheck = logEnds;
    }

    /** Skips deleted records, which are not a gap here, and those that are too old for the followers. */
    @Override
    public void limitBacklog(Collection<UploadCursor> unread, long now) {
        unread.stream().filter(partition -> partition.leader().isStillLeader())
                .forEach(partition -> partition.skipTo(partition.leader().localLogStartOffset()));
        if (now - lagCheckedAt >= MAX_LAG.toNanos()) {
            lagCheckedAt = now;
            skipLaggingUploads(unread);
        }
    }

    /** Waits for the whole interval, because each upload costs a bucket write. Only a transaction marker ends it early. */
    @Override
    public void pause(long scanStartNanos, int requestsInFlight) {
        try {
            intervalEnd.tryAcquire(scanStartNanos + index.interval().toNanos() - System.nanoTime(), TimeUnit.NANOSECONDS);
        } catch (InterruptedException e) {
            // The interrupt is not restored, because it would close the log file that the scanner reads next.
            LOG.debug("The relay's scanner was interrupted", e);
        }
    }

    @Override
    public Duration idleInterval() {
        return seenTopics.isEmpty() ? IDLE_INTERVAL : POLL_INTERVAL;
    }

    /** Sorts by readers, so that each follower of a large cluster reads a few ranges of a few objects. */
    @Override
    public void arrange(List<UploadCursor> readable) {
        Map<UploadCursor, int[]> readers = new HashMap<>();
        readable.forEach(partition -> readers.put(partition,
                index.readers(partition.leader(), Long.MAX_VALUE).stream().mapToInt(id -> id).toArray()));
        readable.sort(Comparator.comparing(readers::get, Arrays::compare));
    }

    /** Lets a burst in one partition be divided too. With twice an object's size, only its last part can be smaller than an object. */
    @Override
    public int sectionBytes() {
        return 2 * index.objectBytes();
    }

    /** Divides a large upload into objects of similar size, which are written in parallel. */
    @Override
    public long requestBytes(long queuedBytes) {
        return queuedBytes / Math.max(1, Math.round((double) queuedBytes / index.objectBytes()));
    }

    @Override
    public boolean uploadOnce(List<PendingSection> sections, SectionUploader uploader) throws InterruptedException {
        List<Entry> entries = new ArrayList<>();
        List<PendingSection> needed = new ArrayList<>();
        List<Result> results = new ArrayList<>();
        boolean isPerReader = index.copiesPerReader();
        for (PendingSection section : sections) {
            List<Integer> ids = index.readers(section.partition().leader(), section.to());
            if (ids.isEmpty()) {
                results.add(result(section, Map.of(), null));
                continue;
            }
            needed.add(section);
            if (isPerReader) {
                ids.forEach(id -> entries.add(new Entry(section, List.of(id))));
            } else {
                entries.add(new Entry(section, ids));
            }
        }
        if (isPerReader) {
            entries.sort(Comparator.comparing(entry -> entry.readers().get(0)));
        }
        try {
            Map<PendingSection, Map<Integer, RemoteWalLogSegmentMetadata>> stored = new IdentityHashMap<>();
            for (StoredSection one : uploader.uploadForRelay(entries)) {
                var segments = stored.computeIfAbsent(one.section(), any -> new HashMap<>(4));
                one.readers().forEach(id -> segments.put(id, one.metadata()));
            }
            stored.forEach((section, segments) -> results.add(result(section, segments, null)));
        } catch (RemoteWalDeclinedException e) {
            needed.forEach(section -> results.add(result(section, Map.of(), e.reason())));
        } catch (RemoteStorageException | RuntimeException | Error e) {
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            needed.forEach(section -> results.add(result(section, Map.of(), "store_unavailable")));
            if (throttle.allows(RelayPolicy.class)) {
                LOG.warn("Cannot upload the records of relayed partitions; followers receive them across AZs: {}", e.toString());
            }
        } finally {
            index.publish(results);
        }
        return true;
    }

    private static Result result(PendingSection section, Map<Integer, RemoteWalLogSegmentMetadata> segments,
            String inlineReason) {
        return new Result(section.partition().leader(), section.from(), section.to(), section.sizeInBytes(), segments,
                inlineReason);
    }
}
