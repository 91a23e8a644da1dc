// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import com.google.protobuf.ByteString;
import io.walbridge.agent.broker.Broker;
import io.walbridge.agent.broker.Broker.Backpressure;
import io.walbridge.agent.broker.LeaderPartition;
import io.walbridge.agent.checkpoint.CheckpointVerifier;
import io.walbridge.agent.checkpoint.ResumePoint;
import io.walbridge.agent.checkpoint.UploadPosition;
import io.walbridge.agent.checkpoint.UploadPositions;
import io.walbridge.agent.durable.AckEvents;
import io.walbridge.proto.v1.BlockedPartition;
import io.walbridge.proto.v1.OffsetRange;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Executor;
import java.util.stream.Stream;

/** Maintains a {@link WalPartition} for each selected partition that this broker leads. Thread-safe. */
final class UploadRegistry {
    private static final Logger LOG = LoggerFactory.getLogger(UploadRegistry.class);
    /** The delay before retrying an upload that failed to start. */
    private static final Duration RETRY_INTERVAL = Duration.ofSeconds(1);

    private final Broker broker;
    private final DirtyPartitions dirtyPartitions;
    private final UploadPositions stoppedUploads;
    private final CheckpointVerifier verifier;
    private final PinReporter pins;
    private final Recovery recovery;
    private final Executor acks;
    private final long maxBacklog;
    private Backpressure backpressure = Backpressure.NONE;
    private TopicSelection selection;
    private long seenVersion = -1;
    private long seenInvalidCount;
    private boolean stopped;
    private final Map<TopicIdPartition, WalPartition> uploads = new HashMap<>();
    private volatile List<WalPartition> current = List.of();
    private volatile Map<String, String> ineligibleTopics = Map.of();
    private final Map<String, String> loggedIneligible = new HashMap<>();
    private String loggedFailure;
    private long refreshed = System.nanoTime();

    /**
     * @param stoppedUploads receives the position of each stopped upload, so that it can resume
     * @param acks runs the high watermark updates for durable acks
     * @param maxBacklog the backlog in bytes above which acks=all requests are rejected
     */
    UploadRegistry(Broker broker, TopicSelection selection, DirtyPartitions dirtyPartitions,
            UploadPositions stoppedUploads, CheckpointVerifier verifier, PinReporter pins, Recovery recovery,
            Executor acks, long maxBacklog) {
        this.broker = broker;
        this.selection = selection;
        this.dirtyPartitions = dirtyPartitions;
        this.stoppedUploads = stoppedUploads;
        this.verifier = verifier;
        this.pins = pins;
        this.recovery = recovery;
        this.acks = acks;
        this.maxBacklog = maxBacklog;
    }

    /** The uploads as of the last refresh, in no particular order. */
    List<WalPartition> current() {
        return current;
    }

    /** The selected topics that cannot be uploaded, with the reasons. */
    Map<String, String> ineligibleTopics() {
        return ineligibleTopics;
    }

    /** The uploaded partitions that reject their producers because of their configuration. */
    Stream<BlockedPartition> refused() {
        return current.stream().map(WalPartition::leader).filter(LeaderPartition::isRefused)
                .map(leader -> BlockedPartition.newBuilder().setTopic(leader.id().topic())
                        .setPartition(leader.id().partition()).setLeaderEpoch(leader.leaderEpoch())
                        .setLogEndOffset(leader.logEndOffset()).setError(AckEvents.TIERED).build());
    }

    /** Changes the topic selection, effective at the next refresh. */
    synchronized void select(TopicSelection other) {
        selection = other;
        seenVersion = -1;
    }

    /** Forces the next {@link #refreshIfChanged} to refresh. */
    synchronized void invalidate() {
        seenVersion = -1;
    }

    /** Stops all uploads permanently. */
    synchronized void stop() {
        stopped = true;
        recovery.track(List.of());
        retain(Set.of());
    }

    synchronized void refreshIfChanged() {
        boolean retryDue = loggedFailure != null && System.nanoTime() - refreshed > RETRY_INTERVAL.toNanos();
        if (broker.leadershipVersion() != seenVersion || verifier.invalidCount() != seenInvalidCount || retryDue) {
            refresh();
        }
        recovery.startDue(System.nanoTime());
    }

    /** Starts and stops uploads to match the current leadership and topic selection. */
    synchronized void refresh() {
        if (stopped || !broker.hasStarted()) {
            return;
        }
        refreshed = System.nanoTime();
        long version = broker.leadershipVersion();
        seenVersion = -1; // Retry soon if this refresh throws.
        seenInvalidCount = verifier.invalidCount();
        Set<TopicIdPartition> uploaded = new HashSet<>();
        Map<String, String> ineligible = new HashMap<>();
        List<Recovery.Request> unrecovered = new ArrayList<>();
        String failure = null;
        for (LeaderPartition leader : broker.leaderPartitions()) {
            try {
                if (reconcile(leader, isSelected(leader, ineligible), unrecovered)) {
                    uploaded.add(leader.id());
                }
            } catch (RuntimeException e) {
                failure = leader + ": " + e; // Continue with the other partitions.
            }
        }
        retain(uploaded);
        ineligibleTopics = Map.copyOf(ineligible);
        // A safety net for missed append notifications.
        current.stream().filter(WalPartition::hasUnread).forEach(WalPartition::markDirty);
        current.forEach(this::check);
        recovery.track(unrecovered);
        recovery.startDue(System.nanoTime());
        if (failure != null && !failure.equals(loggedFailure)) {
            LOG.warn("Cannot start the backup of some partitions; retrying. Last error: {}", failure);
        }
        loggedFailure = failure;
        seenVersion = version;
    }

    /** Returns whether the partition is being uploaded. Adds it to unrecovered if it needs recovery first. */
    private boolean reconcile(LeaderPartition leader, boolean selected, List<Recovery.Request> unrecovered) {
        boolean durable = leader.requiresDurableAcks();
        boolean needsRecovery = leader.needsRecovery(); // Even if the topic is no longer selected.
        WalPartition existing = uploads.get(leader.id());
        boolean replicated = selected && !durable && replicated(leader, existing);
        boolean canContinue = selected && existing != null && !needsRecovery && existing.hasDurableAcks() == durable
                && canContinue(existing, leader, replicated);
        if (existing != null && !canContinue) {
            stop(existing); // First, so that its in-flight requests cannot move the high watermark.
        }
        Recovery.Result result = needsRecovery ? recovery.take(leader) : null;
        List<OffsetRange> recovered = null;
        if (result != null && result.isReleased()) {
            leader.markReleased();
        } else if (result != null) {
            leader.markRecovered();
            recovered = result.durable();
        }
        if (!durable) {
            leader.releaseAcks();
        }
        if (leader.needsRecovery()) {
            unrecovered.add(recoveryRequest(leader));
            return false;
        }
        return canContinue || selected && begin(leader, replicated, durable, recovered);
    }

    private Recovery.Request recoveryRequest(LeaderPartition leader) {
        ResumePoint resumePoint = resumePoint(leader);
        if (resumePoint == null || resumePoint.position().replicated()) {
            return new Recovery.Request(leader, null, null);
        }
        UploadPosition position = resumePoint.position();
        return new Recovery.Request(leader, position, ByteString.copyFrom(verifier.extentBefore(position)));
    }

    /** Returns the position of the partition's last upload, in this process or an earlier one, or null. */
    private ResumePoint resumePoint(LeaderPartition leader) {
        UploadPosition position = stoppedUploads.get(leader.id());
        return position != null ? ResumePoint.verified(position) : verifier.get(leader.id());
    }

    /** False if the upload was stopped, the epoch or replication changed, or the WAL is missing earlier records. */
    private boolean canContinue(WalPartition upload, LeaderPartition leader, boolean replicated) {
        return !upload.isStopped() && upload.leader().equals(leader) && upload.replicated() == replicated
                && (upload.resumedFrom() == null || !upload.resumedFrom().isInvalid())
                && (replicated || !pins.needsReupload(leader));
    }

    /**
     * An RF=1 partition counts as replicated only once an added replica joins the ISR. A replicated partition stays so
     * when its ISR shrinks.
     */
    private boolean replicated(LeaderPartition leader, WalPartition existing) {
        ResumePoint before = resumePoint(leader);
        boolean wasUnreplicated =
                existing != null ? !existing.replicated() : before != null && !before.position().replicated();
        return leader.hasReplicaInSync() || leader.isReplicated() && !wasUnreplicated;
    }

    private void check(WalPartition upload) {
        if (upload.resumedFrom() != null) {
            verifier.check(upload.leader(), upload.replicated(), upload.resumedFrom());
        }
    }

    /** Stops all other uploads and saves their positions. */
    private void retain(Set<TopicIdPartition> uploaded) {
        uploads.forEach((id, upload) -> {
            if (!uploaded.contains(id)) {
                stop(upload);
            }
        });
        uploads.keySet().retainAll(uploaded);
        current = List.copyOf(uploads.values());
    }

    private void stop(WalPartition upload) {
        upload.stop();
        UploadPosition position = upload.position();
        if (position != null) {
            stoppedUploads.put(position);
        }
    }

    /**
     * Starts an upload, resuming from an earlier position if the log still matches. False after a leader change.
     *
     * @param recovered the offsets that need no upload according to a recovery, or null
     */
    private boolean begin(LeaderPartition leader, boolean replicated, boolean durable, List<OffsetRange> recovered) {
        ResumePoint resumePoint = resumePoint(leader);
        if (!replicated
                && (pins.needsReupload(leader) || resumePoint != null && resumePoint.position().replicated())) {
            resumePoint = null; // GC may have deleted the records below it.
        }
        // Copy the view: TreeMap.headMap caches its size, so even concurrent reads are unsafe.
        NavigableMap<Integer, Long> epochHistory =
                new TreeMap<>(leader.epochHistory().headMap(leader.leaderEpoch(), true));
        long start = leader.firstRequiredOffset();
        if (resumePoint != null) {
            start = resumePoint.position().resumeOffset(epochHistory, start, leader.logEndOffset());
        }
        if (!leader.isStillLeader()) {
            return false;
        }
        List<OffsetRange> stored =
                recovered != null ? recovered : List.of(OffsetRange.newBuilder().setLast(start - 1).build());
        WalPartition upload = durable
                ? WalPartition.withDurableAcks(leader, epochHistory, dirtyPartitions, stored, resumePoint, acks)
                : new WalPartition(leader, replicated, epochHistory, dirtyPartitions, start, resumePoint);
        if (resumePoint == null) {
            pins.reuploading(leader);
        }
        if (resumePoint == null || upload.isBackfilling()) {
            // A recovery would take the old position for that of this upload.
            stoppedUploads.remove(leader.id());
            verifier.remove(leader.id());
        }
        upload.begin();
        uploads.put(leader.id(), upload);
        return true;
    }

    /**
     * Rejects acks=all requests while the durable acks backlog exceeds its limit. Kafka cannot delete records above the
     * high watermark, so all requests are rejected before the backlog fills a disk.
     */
    void updateBackpressure() {
        Map<Uuid, Long> waiting = new HashMap<>();
        for (WalPartition upload : current) {
            try {
                waiting.merge(upload.leader().logDirId(), upload.unacknowledgedBytes(), Long::sum);
            } catch (RuntimeException e) {
                LOG.debug("Cannot measure the upload backlog of {}", upload, e); // The reader reports the error.
            }
        }
        long all = waiting.values().stream().mapToLong(Long::longValue).sum();
        Backpressure level = all > maxBacklog ? Backpressure.REJECT_ACKS_ALL : Backpressure.NONE;
        if (waiting.entrySet().stream().anyMatch(disk -> disk.getValue() > broker.freeBytes(disk.getKey()))) {
            level = Backpressure.REJECT_ALL;
        }
        if (level == backpressure) {
            return;
        }
        backpressure = level;
        broker.setBackpressure(level);
        switch (level) {
            case NONE -> LOG.info("Backup has caught up; accepting produce requests again");
            case REJECT_ACKS_ALL -> LOG.warn("Backup backlog of RF=1 partitions ({} bytes) exceeds the limit; "
                    + "rejecting acks=all produce requests with NOT_ENOUGH_REPLICAS until it catches up", all);
            case REJECT_ALL -> LOG.warn("Backup backlog of RF=1 partitions ({} bytes) exceeds the free disk space; "
                    + "rejecting all their produce requests with NOT_ENOUGH_REPLICAS until it catches up", all);
        }
    }

    private boolean isSelected(LeaderPartition leader, Map<String, String> ineligible) {
        String topic = leader.id().topic();
        if (leader.requiresDurableAcks()) {
            return true; // The selection may be out of date, if another property is invalid.
        }
        if (!selection.matches(topic)) {
            return false;
        }
        Optional<String> reason = TopicSelection.ineligibilityReason(topic, leader.isCompacted());
        if (reason.isEmpty()) {
            loggedIneligible.remove(topic);
            return true;
        }
        ineligible.put(topic, reason.get());
        // Log once, even across leader changes.
        if (!reason.get().equals(loggedIneligible.put(topic, reason.get()))) {
            LOG.warn("Topic {} is not backed up: {}", topic, reason.get());
        }
        return false;
    }
}
