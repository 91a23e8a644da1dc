// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.checkpoint.Claim;
import io.walbridge.agent.retention.NeededObjects;
import io.walbridge.agent.checkpoint.Resumption;
import io.walbridge.agent.checkpoint.StoredEnd;
import io.walbridge.agent.checkpoint.StoredEnds;
import io.walbridge.agent.kafka.Broker;
import io.walbridge.agent.kafka.Broker.Refused;
import io.walbridge.agent.kafka.LedPartition;
import io.walbridge.agent.kafka.TopicRules;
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

/** Maintains a {@link WalPartition} for each selected partition that this broker leads. Thread-safe. */
final class LedPartitions {
    private static final Logger LOG = LoggerFactory.getLogger(LedPartitions.class);
    /** A restored log with more bytes than this left to upload is uploaded in full. */
    private static final long MOST_UNHELD = 64 * 1024 * 1024;
    /** The delay before retrying an upload that failed to start. */
    private static final Duration RETRY = Duration.ofSeconds(1);

    private final Broker broker;
    private final GrownPartitions growth;
    private final StoredEnds remembered;
    private final Resumption resumption;
    private final NeededObjects needed;
    private final Recovery recovery;
    private final Executor acks;
    private final long maxBacklog;
    private Refused refusedProducers = Refused.NONE;
    private TopicSelection selection;
    private long seen = -1;
    private long refutedClaims;
    private boolean ended;
    private final Map<TopicIdPartition, WalPartition> uploads = new HashMap<>();
    private volatile List<WalPartition> current = List.of();
    private volatile Map<String, String> refused = Map.of();
    private volatile Set<String> conflicts = Set.of();
    private final Map<String, String> loggedRefusals = new HashMap<>();
    private String loggedFailure;
    private long refreshed = System.nanoTime();

    /**
     * @param stoppedUploads receives the position of each stopped upload, so that it can resume
     * @param acks runs the high watermark updates for durable acks
     * @param maxBacklog the backlog in bytes above which acks=all requests are rejected
     */
    LedPartitions(Broker broker, TopicSelection selection, GrownPartitions growth, StoredEnds remembered,
                  Resumption resumption, NeededObjects needed, Recovery recovery, Executor acks, long maxBacklog) {
        this.broker = broker;
        this.selection = selection;
        this.growth = growth;
        this.remembered = remembered;
        this.resumption = resumption;
        this.needed = needed;
        this.recovery = recovery;
        this.acks = acks;
        this.maxBacklog = maxBacklog;
    }

    /** The uploads as of the last refresh, in no particular order. */
    List<WalPartition> current() {
        return current;
    }

    /** The selected topics that cannot be uploaded, with the reasons. */
    Map<String, String> refused() {
        return refused;
    }

    /** The topics that are excluded, but are uploaded because they have durable acks. */
    Set<String> conflicts() {
        return conflicts;
    }

    /** Changes the topic selection, effective at the next refresh. */
    synchronized void select(TopicSelection other) {
        selection = other;
        seen = -1;
    }

    /** Forces the next {@link #refreshIfChanged} to refresh. */
    synchronized void changed() {
        seen = -1;
    }

    /** Stops all uploads permanently. */
    synchronized void end() {
        ended = true;
        uploads.values().forEach(needed::reached);
        retain(Set.of());
    }

    synchronized void refreshIfChanged() {
        boolean again = loggedFailure != null && System.nanoTime() - refreshed > RETRY.toNanos();
        if (broker.leadershipVersion() != seen || resumption.refuted() != refutedClaims || again) {
            refresh();
        }
    }

    /** Starts and stops uploads to match the current leadership and topic selection. */
    synchronized void refresh() {
        if (ended || !broker.hasStarted()) {
            return;
        }
        refreshed = System.nanoTime();
        long version = broker.leadershipVersion();
        seen = -1; // Retry soon if this refresh throws.
        refutedClaims = resumption.refuted();
        Set<TopicIdPartition> uploaded = new HashSet<>();
        Map<String, String> refusals = new HashMap<>();
        Set<String> conflicting = new HashSet<>();
        List<LedPartition> lacking = new ArrayList<>();
        uploads.values().forEach(needed::reached);
        String failure = null;
        for (LedPartition led : broker.led()) {
            try {
                if (follow(led, selected(led, refusals, conflicting), lacking)) {
                    uploaded.add(led.id());
                }
            } catch (RuntimeException e) {
                failure = led + ": " + e; // Continue with the other partitions.
            }
        }
        retain(uploaded);
        refused = Map.copyOf(refusals);
        conflicts = Set.copyOf(conflicting);
        // A safety net for missed append notifications.
        current.stream().filter(WalPartition::hasUnread).forEach(WalPartition::grew);
        current.forEach(this::check);
        recovery.recover(lacking);
        if (failure != null && !failure.equals(loggedFailure)) {
            LOG.warn("Cannot start the WAL upload of some partitions; retrying. Last error: {}", failure);
        }
        loggedFailure = failure;
        seen = version;
    }

    /** Returns whether the partition is being uploaded. Adds it to unrecovered if it needs recovery first. */
    private boolean follow(LedPartition led, boolean selected, List<LedPartition> lacking) {
        WalPartition known = uploads.get(led.id());
        boolean replicated = selected && replicated(led, known);
        boolean goesOn = selected && known != null && goesOn(known, led, replicated);
        if (known != null && !goesOn) {
            known.end(); // First, so that its in-flight requests cannot move the high watermark.
        }
        if (led.needsRecovery()) { // Even if the topic is no longer selected.
            if (!recovery.isWhole(led)) {
                lacking.add(led);
                return false;
            }
            led.markRecovered();
        }
        if (!selected || replicated) {
            led.releaseAcks();
        }
        if (goesOn || !selected) {
            return goesOn;
        }
        return begin(led, replicated, known);
    }

    /** False if the upload was stopped, the epoch or replication changed, or the WAL is missing earlier records. */
    private boolean goesOn(WalPartition upload, LedPartition led, boolean replicated) {
        return !upload.hasEnded() && upload.led().equals(led) && upload.replicated() == replicated
                && (upload.resumedFrom() == null || !upload.resumedFrom().isFalse())
                && (replicated || !needed.lacks(led));
    }

    /**
     * An RF=1 partition counts as replicated only once an added replica joins the ISR. A replicated partition stays so
     * when its ISR shrinks.
     */
    private boolean replicated(LedPartition led, WalPartition known) {
        boolean wasSingle = known == null ? needed.knows(led.id()) : !known.replicated();
        return led.hasReplicaInSync() || led.replicated() && !wasSingle && !led.requiresDurableAcks();
    }

    private void check(WalPartition upload) {
        if (upload.resumedFrom() != null) {
            resumption.check(upload.led(), upload.replicated(), upload.resumedFrom());
        }
    }

    /** Stops all other uploads and saves their positions. */
    private void retain(Set<TopicIdPartition> uploaded) {
        uploads.forEach((id, upload) -> {
            if (!uploaded.contains(id)) {
                upload.end();
                StoredEnd stored = upload.storedEnd();
                if (stored != null) {
                    remembered.put(stored);
                }
            }
        });
        uploads.keySet().retainAll(uploaded);
        current = List.copyOf(uploads.values());
    }

    /** Starts an upload, resuming from an earlier position if the log still matches. False after a leader change. */
    private boolean begin(LedPartition led, boolean replicated, WalPartition before) {
        StoredEnd stored = before != null ? before.storedEnd() : remembered.get(led.id());
        Claim claim = stored != null ? Claim.known(stored) : resumption.claim(led.id());
        // Copy the view: TreeMap.headMap caches its size, so even concurrent reads are unsafe.
        NavigableMap<Integer, Long> lineage = new TreeMap<>(led.lineage().headMap(led.leaderEpoch(), true));
        long start = led.neededFrom();
        if (claim != null) {
            start = claim.end().within(lineage, start, led.logEndOffset());
        }
        if (!replicated) {
            start = needed.resumeAt(led, start);
            // Upload the last offset again, so that the next checkpoint has a section to refer to.
            long held = Math.min(recovery.heldTo(led), led.logEndOffset()) - 1;
            if (held > start && led.bytesFrom(held) <= MOST_UNHELD) {
                start = held;
            }
        }
        if (!led.stillLed()) {
            return false;
        }
        WalPartition upload = new WalPartition(led, replicated, lineage, growth, start, claim,
                replicated || !broker.hasDurableAcks() ? null : acks);
        upload.begin(maxBacklog); // First, so that a failure leaves the pins unchanged for the retry.
        if (replicated) {
            needed.beginReplicated(led.id(), start);
        } else {
            needed.begin(led, start);
        }
        uploads.put(led.id(), upload);
        return true;
    }

    /**
     * Rejects acks=all requests while the durable acks backlog exceeds its limit. Kafka cannot delete records above the
     * high watermark, so all requests are rejected before the backlog fills a disk.
     */
    void boundAcks() {
        Map<Uuid, Long> waiting = new HashMap<>();
        for (WalPartition upload : current) {
            try {
                waiting.merge(upload.led().logDirId(), upload.unacknowledgedBytes(), Long::sum);
            } catch (RuntimeException e) {
                LOG.debug("Cannot measure the upload backlog of {}", upload, e); // The reader reports the error.
            }
        }
        long all = waiting.values().stream().mapToLong(Long::longValue).sum();
        Refused producers = all > maxBacklog ? Refused.ACKS_ALL : Refused.NONE;
        if (waiting.entrySet().stream().anyMatch(disk -> disk.getValue() > broker.freeBytes(disk.getKey()))) {
            producers = Refused.ALL;
        }
        if (producers == refusedProducers) {
            return;
        }
        refusedProducers = producers;
        broker.refuse(producers);
        switch (producers) {
            case NONE -> LOG.info("WAL upload has caught up; accepting produce requests again");
            case ACKS_ALL -> LOG.warn("WAL upload backlog of RF=1 partitions ({} bytes) exceeds the limit; rejecting acks=all produce requests with NOT_ENOUGH_REPLICAS until it catches up", all);
            case ALL -> LOG.warn("WAL upload backlog of RF=1 partitions ({} bytes) exceeds the free disk space; rejecting all their produce requests with NOT_ENOUGH_REPLICAS until it catches up", all);
        }
    }

    private boolean selected(LedPartition led, Map<String, String> refusals, Set<String> conflicting) {
        String topic = led.id().topic();
        boolean excluded = selection.excludes(topic, broker.topicConfig(topic));
        if (led.requiresDurableAcks()) {
            if (excluded && conflicting.add(topic) && !conflicts.contains(topic)) {
                LOG.warn("Topic {} is excluded by {} or {}, but its upload continues because it has durable acks. Remove it from {} "
                        + "to stop both", topic, TopicRules.TOPIC_KEY, TopicRules.EXCLUDE, RemoteWalManagerConfig.TOPICS);
            }
            return true; // The selection may be out of date, if another property is invalid.
        }
        if (excluded || !selection.matches(topic)) {
            return false;
        }
        Optional<String> refusal = TopicSelection.refusal(topic, led.compacted());
        if (refusal.isEmpty()) {
            loggedRefusals.remove(topic);
            return true;
        }
        refusals.put(topic, refusal.get());
        // Log once, even across leader changes.
        if (!refusal.get().equals(loggedRefusals.put(topic, refusal.get()))) {
            LOG.warn("Topic {} is not uploaded: {}", topic, refusal.get());
        }
        return false;
    }
}
