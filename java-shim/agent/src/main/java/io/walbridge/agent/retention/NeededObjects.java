// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.retention;

import com.google.protobuf.ByteString;
import io.walbridge.agent.kafka.Broker;
import io.walbridge.agent.kafka.LedPartition;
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
public final class NeededObjects {
    /** How long a topic must be missing from the cluster's metadata to count as deleted. */
    static final Duration DELETED = Duration.ofMinutes(10);
    /** Caps the time counted between two updates, because metadata may be stale after a longer pause. */
    static final Duration LONGEST_STEP = Duration.ofMinutes(1);

    private static final int VERSION = 2;

    private final Map<TopicIdPartition, Replica> replicas = new HashMap<>();
    /** The first and last windows ever tracked, or null. */
    private StoreMinute first;
    private StoreMinute last;
    /** The last window that an earlier process recorded. */
    private StoreMinute lastAtStart = StoreMinute.UNKNOWN;
    private long updatedNanos = System.nanoTime();

    /** The state of a partition's upload. */
    public interface Upload {
        LedPartition led();

        boolean replicated();

        /** The exclusive end offset of the uploaded records. */
        long walEnd();
    }

    private static final class Replica {
        final NeededMinutes log = new NeededMinutes();
        /** The exclusive end offset of the uploaded records. */
        long end;
        /** Earlier offsets are unpinned and may have been deleted. */
        long from;
        /** The log end when this record was created. Earlier offsets may be in objects that it does not list. */
        long untrackedEnd;
        /** The remaining retention, which counts down once the partition is no longer uploaded. */
        long keepMs;
        long deletedMs;

        Replica(long keepMs) {
            this.keepMs = keepMs;
        }

        /** Counts the elapsed time and returns whether the pins have expired. */
        boolean isOver(long elapsedMs, boolean deleted) {
            keepMs -= elapsedMs;
            deletedMs = deleted ? deletedMs + elapsedMs : 0;
            return log.oldest() == null || keepMs <= 0 || deletedMs >= DELETED.toMillis();
        }
    }

    /** Pins an RF=1 section with the exclusive end offset {@code to}. Call this before treating it as durable. */
    public synchronized void stored(LedPartition led, long to, Optional<CustomMetadata> copied) {
        replica(led).log.add(to, share(StoreMinute.of(copied)));
    }

    /** Updates first and last, and reuses the latest instance to save memory. */
    private StoreMinute share(StoreMinute minute) {
        if (minute.isUnknown()) {
            return StoreMinute.UNKNOWN;
        }
        if (first == null || minute.compareTo(first) < 0) {
            first = minute;
        }
        if (last == null || minute.compareTo(last) > 0) {
            last = minute;
        }
        return minute.equals(last) ? last : minute;
    }

    private Replica replica(LedPartition led) {
        return replicas.computeIfAbsent(led.id(), id -> new Replica(led.retentionMs()));
    }

    synchronized boolean isEmpty() {
        return first == null && replicas.isEmpty();
    }

    /** Whether the daemon retains all objects of earlier processes, which it does if they left no record. */
    public synchronized boolean retainsEarlierObjects() {
        return lastAtStart.isUnknown();
    }

    public synchronized boolean knows(TopicIdPartition id) {
        return replicas.containsKey(id);
    }

    /**
     * Returns an extent in the oldest window that may hold records beyond the ends of these logs, whose uploads have
     * not started. It is empty if any window may, as after a crash before the pins were written.
     */
    public synchronized ByteString beyond(List<LedPartition> logs) {
        return logs.stream().map(this::beyond).min(Comparator.naturalOrder()).orElse(StoreMinute.UNKNOWN).extent();
    }

    private StoreMinute beyond(LedPartition led) {
        StoreMinute latest = last == null ? StoreMinute.UNKNOWN : last;
        Replica replica = replicas.get(led.id());
        if (replica == null) {
            // A log with durable acks may have awaited recovery through several restarts, while other logs were uploaded.
            return led.hadDurableAcks() ? StoreMinute.UNKNOWN : lastAtStart;
        }
        if (led.logEndOffset() < replica.untrackedEnd) {
            return StoreMinute.UNKNOWN;
        }
        StoreMinute minute = replica.log.from(led.logEndOffset());
        return minute == null ? latest : minute;
    }

    /** Whether the log depends on unpinned offsets again, because tiered storage was disabled. */
    public synchronized boolean lacks(LedPartition led) {
        Replica replica = replicas.get(led.id());
        return replica != null && led.neededFrom() < replica.from;
    }

    /** Returns where to resume an RF=1 upload that had reached offset. Unpinned records are uploaded again. */
    public synchronized long resumeAt(LedPartition led, long offset) {
        Replica replica = replicas.get(led.id());
        long from = led.neededFrom();
        return replica == null || from < replica.from ? from : Math.max(from, Math.min(offset, replica.end));
    }

    /** Records that an RF=1 upload starts at offset. */
    public synchronized void begin(LedPartition led, long offset) {
        boolean tracked = knows(led.id());
        Replica replica = replica(led);
        long logEnd = led.logEndOffset();
        if (!tracked) {
            replica.untrackedEnd = logEnd;
        }
        replica.log.endsAt(logEnd >= replica.end ? logEnd : replica.end + 1); // A shorter log lost records.
        replica.end = offset;
        replica.from = 0;
        replica.keepMs = led.retentionMs();
    }

    /** Records that the log is uploaded as replicated, and so without pins, from offset on. */
    public synchronized void beginReplicated(TopicIdPartition id, long offset) {
        Replica replica = replicas.get(id);
        if (replica != null) {
            replica.end = Math.min(replica.end, offset);
        }
    }

    /** Records an upload's end offset. Call this before stopping the upload. */
    public synchronized void reached(Upload upload) {
        Replica replica = replicas.get(upload.led().id());
        if (replica != null && !upload.replicated()) {
            replica.end = upload.walEnd();
        }
    }

    /** Releases expired pins. Call this every few seconds. */
    public synchronized void update(List<? extends Upload> uploads, Broker broker, long nowNanos) {
        long elapsedMs = Math.min(Duration.ofNanos(nowNanos - updatedNanos).toMillis(), LONGEST_STEP.toMillis());
        updatedNanos = nowNanos;
        Set<TopicIdPartition> uploaded = new HashSet<>();
        for (Upload upload : uploads) {
            if (!upload.replicated() && follow(upload)) {
                uploaded.add(upload.led().id());
            }
        }
        replicas.entrySet().removeIf(one -> !uploaded.contains(one.getKey())
                && one.getValue().isOver(elapsedMs, !broker.hasTopic(one.getKey().topicId())));
    }

    /** Returns false after a leader change, when the log's offsets can no longer be trusted. */
    private boolean follow(Upload upload) {
        LedPartition led = upload.led();
        long from = led.neededFrom();
        long end = upload.walEnd();
        long retentionMs = led.retentionMs();
        Replica replica = replicas.get(led.id());
        if (replica == null || !led.stillLed()) {
            return false;
        }
        if (from >= replica.from) {
            replica.log.startsAt(from);
            replica.from = from;
        }
        replica.end = end;
        replica.keepMs = retentionMs;
        replica.deletedMs = 0;
        return true;
    }

    /** Returns the pins for the daemon, or empty if they are unknown. */
    public synchronized Optional<RetentionPins> report() {
        StoreMinute oldest = replicas.values().stream().map(replica -> replica.log.oldest()).filter(Objects::nonNull)
                .min(Comparator.naturalOrder()).orElse(null);
        if (first == null || oldest != null && oldest.isUnknown()) {
            return Optional.empty();
        }
        RetentionPins.Builder needed = RetentionPins.newBuilder().setFirstExtent(first.extent());
        if (oldest != null) {
            needed.setOldestExtent(oldest.extent());
        }
        return Optional.of(needed.build());
    }

    /** Retention is rounded up to minutes, so that the result rarely changes for idle partitions. */
    synchronized byte[] write() throws IOException {
        Map<StoreMinute, Integer> minutes = new TreeMap<>();
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        DataOutputStream out = new DataOutputStream(bytes);
        out.writeInt(VERSION);
        if (first != null) {
            minutes.put(first, 0);
            minutes.put(last, 0);
        }
        replicas.values().forEach(replica -> replica.log.steps().values().forEach(minute -> minutes.put(minute, 0)));
        out.writeInt(minutes.size());
        int number = 0;
        for (Map.Entry<StoreMinute, Integer> minute : minutes.entrySet()) {
            minute.setValue(number++);
            out.writeInt(minute.getKey().extent().size());
            minute.getKey().extent().writeTo(out);
        }
        out.writeInt(replicas.size());
        for (Map.Entry<TopicIdPartition, Replica> one : replicas.entrySet()) {
            Replica replica = one.getValue();
            out.writeUTF(one.getKey().topic());
            out.writeLong(one.getKey().topicId().getMostSignificantBits());
            out.writeLong(one.getKey().topicId().getLeastSignificantBits());
            out.writeInt(one.getKey().partition());
            out.writeLong(replica.end);
            out.writeLong(replica.untrackedEnd);
            out.writeLong(replica.keepMs / Duration.ofMinutes(1).toMillis() + 1);
            out.writeInt(replica.log.steps().size());
            for (Map.Entry<Long, StoreMinute> step : replica.log.steps().entrySet()) {
                out.writeLong(step.getKey());
                out.writeInt(minutes.get(step.getValue()));
            }
        }
        return bytes.toByteArray();
    }

    /** Restores an earlier process's pins. That process may have uploaded more, in its last known window or later. */
    synchronized void read(byte[] written) throws IOException {
        DataInputStream in = new DataInputStream(new ByteArrayInputStream(written));
        int version = in.readInt();
        if (version < 1 || version > VERSION) {
            throw new IOException("unsupported version " + version + ", expected 1 to " + VERSION);
        }
        List<StoreMinute> minutes = new ArrayList<>();
        for (int left = in.readInt(); left > 0; left--) {
            minutes.add(StoreMinute.of(in.readNBytes(in.readInt())));
        }
        if (minutes.isEmpty()) {
            return;
        }
        Map<TopicIdPartition, Replica> read = new HashMap<>();
        for (int left = in.readInt(); left > 0; left--) {
            String topic = in.readUTF();
            TopicIdPartition id = new TopicIdPartition(new Uuid(in.readLong(), in.readLong()), in.readInt(), topic);
            long end = in.readLong();
            long untrackedEnd = version == 1 ? end : in.readLong();
            Replica replica = new Replica(TimeUnit.MINUTES.toMillis(in.readLong())); // At most Long.MAX_VALUE.
            replica.end = end;
            replica.untrackedEnd = untrackedEnd;
            read.put(id, replica);
            for (int steps = in.readInt(); steps > 0; steps--) {
                replica.log.add(in.readLong(), minutes.get(in.readInt()));
            }
            replica.log.mayHaveMore(minutes.get(minutes.size() - 1));
        }
        minutes.forEach(this::share);
        lastAtStart = last == null ? StoreMinute.UNKNOWN : last;
        replicas.putAll(read);
    }
}
