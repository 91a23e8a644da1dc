// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.retention;

import com.google.protobuf.ByteString;
import io.walbridge.agent.kafka.Broker;
import io.walbridge.agent.kafka.LeaderPartition;
import io.walbridge.proto.v1.RetentionPins;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;

/**
 * Tracks the objects that GC must retain because they may hold the only copy of RF=1 records (ADR 12).
 *
 * <p>While a partition is uploaded, its pins follow the log start offset. If it is reassigned, gains replicas or is
 * deselected, they last for the topic's retention. Only broker uptime counts towards that, so neither a clock change
 * nor downtime expires a pin. Thread-safe.
 */
public final class PinTracker {
    /** How long a topic must be missing from the cluster's metadata to count as deleted. */
    static final Duration DELETION_GRACE = Duration.ofMinutes(10);
    /** Caps the time counted between two updates, because metadata may be stale after a longer pause. */
    static final Duration MAX_ELAPSED = Duration.ofMinutes(1);

    private static final int VERSION = 2;

    private final Map<TopicIdPartition, PartitionPins> replicas = new HashMap<>();
    /** The first and last windows ever tracked, or null. */
    private TimeWindow first;
    private TimeWindow last;
    /** The last window that an earlier process recorded. */
    private TimeWindow lastAtStart = TimeWindow.UNKNOWN;
    private long updatedNanos = System.nanoTime();

    /** The state of a partition's upload. */
    public interface Upload {
        LeaderPartition leader();

        boolean replicated();

        /** The exclusive end offset of the uploaded records. */
        long walEnd();
    }

    private static final class PartitionPins {
        final WindowIndex index = new WindowIndex();
        /** The exclusive end offset of the uploaded records. */
        long end;
        /** Earlier offsets are unpinned and may have been deleted. */
        long from;
        /** The log end when this record was created. Earlier offsets may be in objects that it does not list. */
        long untrackedEnd;
        /** The remaining retention, which counts down once the partition is no longer uploaded. */
        long remainingMs;
        long deletedMs;

        PartitionPins(long remainingMs) {
            this.remainingMs = remainingMs;
        }

        /** Counts the elapsed time and returns whether the pins have expired. */
        boolean advanceExpiry(long elapsedMs, boolean deleted) {
            remainingMs -= elapsedMs;
            deletedMs = deleted ? deletedMs + elapsedMs : 0;
            return index.oldest() == null || remainingMs <= 0 || deletedMs >= DELETION_GRACE.toMillis();
        }
    }

    /** Pins an RF=1 section with the exclusive end offset {@code to}. Call this before treating it as durable. */
    public synchronized void pin(LeaderPartition leader, long to, Optional<CustomMetadata> copied) {
        replica(leader).index.add(to, intern(TimeWindow.of(copied)));
    }

    /** Updates first and last, and reuses the latest instance to save memory. */
    private TimeWindow intern(TimeWindow window) {
        if (window.isUnknown()) {
            return TimeWindow.UNKNOWN;
        }
        if (first == null || window.compareTo(first) < 0) {
            first = window;
        }
        if (last == null || window.compareTo(last) > 0) {
            last = window;
        }
        return window.equals(last) ? last : window;
    }

    private PartitionPins replica(LeaderPartition leader) {
        return replicas.computeIfAbsent(leader.id(), id -> new PartitionPins(leader.retentionMs()));
    }

    synchronized boolean isEmpty() {
        return first == null && replicas.isEmpty();
    }

    /** Whether the daemon retains all objects of earlier processes, which it does if they left no record. */
    public synchronized boolean retainsEarlierObjects() {
        return lastAtStart.isUnknown();
    }

    public synchronized boolean isTracked(TopicIdPartition id) {
        return replicas.containsKey(id);
    }

    /**
     * Returns an extent in the oldest window that may hold records beyond the ends of these logs, whose uploads have
     * not started. It is empty if any window may, as after a crash before the pins were written.
     */
    public synchronized ByteString recoveryStart(List<LeaderPartition> logs) {
        return logs.stream().map(this::recoveryStart).min(Comparator.naturalOrder()).orElse(TimeWindow.UNKNOWN)
                .extent();
    }

    private TimeWindow recoveryStart(LeaderPartition leader) {
        TimeWindow latest = last == null ? TimeWindow.UNKNOWN : last;
        PartitionPins replica = replicas.get(leader.id());
        if (replica == null) {
            // A log with durable acks may have awaited recovery through several restarts, while other logs were
            // uploaded.
            return leader.hadDurableAcks() ? TimeWindow.UNKNOWN : lastAtStart;
        }
        if (leader.logEndOffset() < replica.untrackedEnd) {
            return TimeWindow.UNKNOWN;
        }
        TimeWindow window = replica.index.from(leader.logEndOffset());
        return window == null ? latest : window;
    }

    /** Whether the log depends on unpinned offsets again, because tiered storage was disabled. */
    public synchronized boolean needsReupload(LeaderPartition leader) {
        PartitionPins replica = replicas.get(leader.id());
        return replica != null && leader.firstRequiredOffset() < replica.from;
    }

    /** Returns where to resume an RF=1 upload that had reached offset. Unpinned records are uploaded again. */
    public synchronized long resumeAt(LeaderPartition leader, long offset) {
        PartitionPins replica = replicas.get(leader.id());
        long from = leader.firstRequiredOffset();
        return replica == null || from < replica.from ? from : Math.max(from, Math.min(offset, replica.end));
    }

    /** Records that an RF=1 upload starts at offset. */
    public synchronized void begin(LeaderPartition leader, long offset) {
        boolean tracked = isTracked(leader.id());
        PartitionPins replica = replica(leader);
        long logEnd = leader.logEndOffset();
        if (!tracked) {
            replica.untrackedEnd = logEnd;
        }
        replica.index.closeOpenEnd(logEnd >= replica.end ? logEnd : replica.end + 1); // A shorter log lost records.
        replica.end = offset;
        replica.from = 0;
        replica.remainingMs = leader.retentionMs();
    }

    /** Records that the log is uploaded as replicated, and so without pins, from offset on. */
    public synchronized void beginReplicated(TopicIdPartition id, long offset) {
        PartitionPins replica = replicas.get(id);
        if (replica != null) {
            replica.end = Math.min(replica.end, offset);
        }
    }

    /** Records an upload's end offset. Call this before stopping the upload. */
    public synchronized void recordProgress(Upload upload) {
        PartitionPins replica = replicas.get(upload.leader().id());
        if (replica != null && !upload.replicated()) {
            replica.end = upload.walEnd();
        }
    }

    /** Releases expired pins. Call this every few seconds. */
    public synchronized void update(List<? extends Upload> uploads, Broker broker, long nowNanos) {
        long elapsedMs = Math.min(Duration.ofNanos(nowNanos - updatedNanos).toMillis(), MAX_ELAPSED.toMillis());
        updatedNanos = nowNanos;
        Set<TopicIdPartition> uploaded = new HashSet<>();
        for (Upload upload : uploads) {
            if (!upload.replicated() && updatePins(upload)) {
                uploaded.add(upload.leader().id());
            }
        }
        replicas.entrySet().removeIf(entry -> !uploaded.contains(entry.getKey())
                && entry.getValue().advanceExpiry(elapsedMs, !broker.hasTopic(entry.getKey().topicId())));
    }

    /** Returns false after a leader change, when the log's offsets can no longer be trusted. */
    private boolean updatePins(Upload upload) {
        LeaderPartition leader = upload.leader();
        long from = leader.firstRequiredOffset();
        long end = upload.walEnd();
        long retentionMs = leader.retentionMs();
        PartitionPins replica = replicas.get(leader.id());
        if (replica == null || !leader.isStillLeader()) {
            return false;
        }
        if (from >= replica.from) {
            replica.index.trimBefore(from);
            replica.from = from;
        }
        replica.end = end;
        replica.remainingMs = retentionMs;
        replica.deletedMs = 0;
        return true;
    }

    /** Returns the pins for the daemon, or empty if they are unknown. */
    public synchronized Optional<RetentionPins> report() {
        TimeWindow oldest = replicas.values().stream().map(replica -> replica.index.oldest()).filter(Objects::nonNull)
                .min(Comparator.naturalOrder()).orElse(null);
        if (first == null || oldest != null && oldest.isUnknown()) {
            return Optional.empty();
        }
        RetentionPins.Builder pins = RetentionPins.newBuilder().setFirstExtent(first.extent());
        if (oldest != null) {
            pins.setOldestExtent(oldest.extent());
        }
        return Optional.of(pins.build());
    }

    /** Retention is rounded up to minutes, so that the result rarely changes for idle partitions. */
    synchronized byte[] serialize() throws IOException {
        Map<TimeWindow, Integer> windows = new TreeMap<>();
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        DataOutputStream out = new DataOutputStream(bytes);
        out.writeInt(VERSION);
        if (first != null) {
            windows.put(first, 0);
            windows.put(last, 0);
        }
        replicas.values().forEach(replica -> replica.index.steps().values().forEach(window -> windows.put(window, 0)));
        out.writeInt(windows.size());
        int number = 0;
        for (Map.Entry<TimeWindow, Integer> window : windows.entrySet()) {
            window.setValue(number++);
            out.writeInt(window.getKey().extent().size());
            window.getKey().extent().writeTo(out);
        }
        out.writeInt(replicas.size());
        for (Map.Entry<TopicIdPartition, PartitionPins> entry : replicas.entrySet()) {
            PartitionPins replica = entry.getValue();
            out.writeUTF(entry.getKey().topic());
            out.writeLong(entry.getKey().topicId().getMostSignificantBits());
            out.writeLong(entry.getKey().topicId().getLeastSignificantBits());
            out.writeInt(entry.getKey().partition());
            out.writeLong(replica.end);
            out.writeLong(replica.untrackedEnd);
            out.writeLong(replica.remainingMs / Duration.ofMinutes(1).toMillis() + 1);
            out.writeInt(replica.index.steps().size());
            for (Map.Entry<Long, TimeWindow> step : replica.index.steps().entrySet()) {
                out.writeLong(step.getKey());
                out.writeInt(windows.get(step.getValue()));
            }
        }
        return bytes.toByteArray();
    }

    /** Restores an earlier process's pins. That process may have uploaded more, in its last known window or later. */
    synchronized void deserialize(byte[] written) throws IOException {
        DataInputStream in = new DataInputStream(new ByteArrayInputStream(written));
        int version = in.readInt();
        if (version < 1 || version > VERSION) {
            throw new IOException("unsupported version " + version + ", expected 1 to " + VERSION);
        }
        List<TimeWindow> windows = new ArrayList<>();
        for (int left = in.readInt(); left > 0; left--) {
            windows.add(TimeWindow.of(in.readNBytes(in.readInt())));
        }
        if (windows.isEmpty()) {
            return;
        }
        Map<TopicIdPartition, PartitionPins> read = new HashMap<>();
        for (int left = in.readInt(); left > 0; left--) {
            String topic = in.readUTF();
            TopicIdPartition id = new TopicIdPartition(new Uuid(in.readLong(), in.readLong()), in.readInt(), topic);
            long end = in.readLong();
            long untrackedEnd = version == 1 ? end : in.readLong();
            // toMillis saturates at Long.MAX_VALUE.
            PartitionPins replica = new PartitionPins(TimeUnit.MINUTES.toMillis(in.readLong()));
            replica.end = end;
            replica.untrackedEnd = untrackedEnd;
            read.put(id, replica);
            for (int steps = in.readInt(); steps > 0; steps--) {
                replica.index.add(in.readLong(), windows.get(in.readInt()));
            }
            replica.index.addOpenEnd(windows.get(windows.size() - 1));
        }
        windows.forEach(this::intern);
        lastAtStart = last == null ? TimeWindow.UNKNOWN : last;
        replicas.putAll(read);
    }
}
