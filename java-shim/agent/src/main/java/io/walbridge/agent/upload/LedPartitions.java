// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import io.walbridge.agent.checkpoint.Claim;
import io.walbridge.agent.checkpoint.NeededObjects;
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

/**
 * The uploads of what this broker leads and selects: one {@link WalPartition} for each partition, leader epoch and log.
 * Thread-safe.
 */
final class LedPartitions {
    private static final Logger LOG = LoggerFactory.getLogger(LedPartitions.class);
    /** If more is left to store of a restored log, all of it is stored again. */
    private static final long MOST_UNHELD = 64 * 1024 * 1024;
    /** When a partition is tried again that could not be uploaded. */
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
    /** The refusals that are in the broker's log. */
    private final Map<String, String> loggedRefusals = new HashMap<>();
    private String loggedFailure;
    private long refreshed = System.nanoTime();

    /**
     * @param remembered gets how far a partition is stored that is uploaded no more, in case it comes back
     * @param acks is for {@link WalPartition}s of single replicas
     * @param maxBacklog is how many bytes producers with acks=all may wait for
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

    /** The topics that are selected and do not go to the WAL all the same, with the reasons. */
    Map<String, String> refused() {
        return refused;
    }

    /** The topics that are excluded, but are uploaded because they have durable acks. */
    Set<String> conflicts() {
        return conflicts;
    }

    /** Selects other topics, from the next refresh on. */
    synchronized void select(TopicSelection other) {
        selection = other;
        seen = -1;
    }

    /** Has the next refresh ask the broker again. */
    synchronized void changed() {
        seen = -1;
    }

    /** Ends all uploads for good. */
    synchronized void end() {
        ended = true;
        uploads.values().forEach(needed::reached);
        retain(Set.of());
    }

    /** Asks the broker what it leads now, if that may have changed since the last time. */
    synchronized void refreshIfChanged() {
        boolean again = loggedFailure != null && System.nanoTime() - refreshed > RETRY.toNanos();
        if (broker.leadershipVersion() != seen || resumption.refuted() != refutedClaims || again) {
            refresh();
        }
    }

    /** Asks the broker what it leads now. */
    synchronized void refresh() {
        if (ended || !broker.hasStarted()) {
            return;
        }
        refreshed = System.nanoTime();
        long version = broker.leadershipVersion();
        seen = -1; // If this fails, there is another attempt soon.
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
                failure = led + ": " + e; // The others go on.
            }
        }
        retain(uploaded);
        refused = Map.copyOf(refusals);
        conflicts = Set.copyOf(conflicting);
        // An append that nobody told of, whatever the reason, is found here at the latest.
        current.stream().filter(WalPartition::hasUnread).forEach(WalPartition::grew);
        current.forEach(this::check);
        recovery.recover(lacking);
        if (failure != null && !failure.equals(loggedFailure)) {
            LOG.warn("Cannot start the WAL upload of some partitions; retrying. Last error: {}", failure);
        }
        loggedFailure = failure;
        seen = version;
    }

    /** Reports whether the partition is uploaded now. If it has to be recovered first, it is added to lacking. */
    private boolean follow(LedPartition led, boolean selected, List<LedPartition> lacking) {
        WalPartition known = uploads.get(led.id());
        boolean replicated = selected && replicated(led, known);
        boolean goesOn = selected && known != null && goesOn(known, led, replicated);
        if (known != null && !goesOn) {
            known.end(); // First: a copy of it that is under way must not decide about acks any more.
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

    /** False if it has ended, in another epoch, and if the WAL lacks something below where the upload began. */
    private boolean goesOn(WalPartition upload, LedPartition led, boolean replicated) {
        return !upload.hasEnded() && upload.led().equals(led) && upload.replicated() == replicated
                && (upload.resumedFrom() == null || !upload.resumedFrom().isFalse())
                && (replicated || !needed.lacks(led));
    }

    /**
     * Whether other replicas have what the log has. The first one that is added to a single replica does not until it
     * is in sync. One that has fallen out of sync was there before, and Kafka's replication is trusted with it.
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

    /** Ends all other uploads, and remembers how far they got. */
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

    /**
     * Goes on where an earlier upload of the partition got to, as far as the log still holds that. False if it is to be
     * tried again.
     */
    private boolean begin(LedPartition led, boolean replicated, WalPartition before) {
        StoredEnd stored = before != null ? before.storedEnd() : remembered.get(led.id());
        Claim claim = stored != null ? Claim.known(stored) : resumption.claim(led.id());
        // A copy: combiners read it at once, and a TreeMap's headMap is not safe even for that (it counts on the side).
        NavigableMap<Integer, Long> lineage = new TreeMap<>(led.lineage().headMap(led.leaderEpoch(), true));
        long start = led.neededFrom();
        if (claim != null) {
            start = claim.end().within(lineage, start, led.logEndOffset());
        }
        if (!replicated) {
            start = needed.resumeAt(led, start);
            // The last offset is stored again: what the checkpoint says next is a section of this upload.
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
        upload.begin(maxBacklog); // First: if it fails, what is remembered of the log has to stay for the next attempt.
        if (replicated) {
            needed.beginReplicated(led.id(), start);
        } else {
            needed.begin(led, start);
        }
        uploads.put(led.id(), upload);
        return true;
    }

    /**
     * Has producers with acks=all try again later while too much waits for the store that they wait for. Kafka deletes nothing
     * of that, so before it fills a disk, all others have to try again, too.
     */
    void boundAcks() {
        Map<Uuid, Long> waiting = new HashMap<>();
        for (WalPartition upload : current) {
            try {
                waiting.merge(upload.led().logDirId(), upload.unacknowledgedBytes(), Long::sum);
            } catch (RuntimeException e) {
                LOG.debug("Cannot measure the upload backlog of {}", upload, e); // Reading it will say why.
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
        // Once, also where this broker leads none of the topic for a while.
        if (!refusal.get().equals(loggedRefusals.put(topic, refusal.get()))) {
            LOG.warn("Topic {} is not uploaded: {}", topic, refusal.get());
        }
        return false;
    }
}
