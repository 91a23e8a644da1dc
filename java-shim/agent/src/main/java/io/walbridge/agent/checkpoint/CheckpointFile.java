// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.checkpoint;

import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentId;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata.CustomMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentState;
import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.TreeMap;

/** The upload checkpoint in one log directory. Not thread-safe. */
final class CheckpointFile {
    static final String NAME = "walbridge-checkpoint";

    private static final int VERSION = 2;
    /** Older leader epochs are dropped, which at worst causes a re-upload. */
    private static final int MAX_EPOCHS = 64;

    private final ChecksummedFile file;

    CheckpointFile(Path logDirectory) {
        file = new ChecksummedFile(logDirectory.resolve(NAME));
    }

    /** Returns the positions, or an empty list if the file is missing. Throws IOException if it is invalid. */
    List<UploadPosition> read() throws IOException {
        byte[] bytes = file.read();
        if (bytes == null) {
            return List.of();
        }
        try (DataInputStream in = new DataInputStream(new ByteArrayInputStream(bytes))) {
            int version = in.readInt();
            if (version != VERSION) {
                throw new IOException(file + " has unsupported version " + version + ", expected " + VERSION);
            }
            List<UploadPosition> positions = new ArrayList<>();
            for (int left = in.readInt(); left > 0; left--) {
                positions.add(readPosition(in));
            }
            return positions;
        } catch (IllegalArgumentException e) {
            throw new IOException(file + " has an invalid entry: " + e.getMessage(), e);
        }
    }

    /** Replaces the file atomically. */
    void write(Collection<UploadPosition> positions) throws IOException {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        try (DataOutputStream out = new DataOutputStream(bytes)) {
            out.writeInt(VERSION);
            out.writeInt(positions.size());
            for (UploadPosition position : positions) {
                writePosition(out, position);
            }
        }
        file.write(bytes.toByteArray());
    }

    private static void writePosition(DataOutputStream out, UploadPosition position) throws IOException {
        RemoteWalLogSegmentMetadata section = position.section();
        out.writeUTF(position.id().topic());
        writeUuid(out, position.id().topicId());
        out.writeInt(position.id().partition());
        out.writeLong(position.offset());
        out.writeBoolean(position.replicated());
        writeUuid(out, section.remoteLogSegmentId().id());
        out.writeLong(section.startOffset());
        out.writeLong(section.endOffset());
        out.writeLong(section.maxTimestampMs());
        out.writeInt(section.brokerId());
        out.writeLong(section.brokerEpoch());
        out.writeLong(section.eventTimestampMs());
        out.writeInt(section.leaderEpoch());
        List<Integer> epochs = List.copyOf(section.segmentLeaderEpochs().keySet());
        epochs = epochs.subList(Math.max(0, epochs.size() - MAX_EPOCHS), epochs.size());
        out.writeInt(epochs.size());
        for (int epoch : epochs) {
            out.writeInt(epoch);
            out.writeLong(section.segmentLeaderEpochs().get(epoch));
        }
        out.writeLong(section.logStartOffset());
        writeUuid(out, section.logDirId());
        out.writeInt(section.segmentBytes());
        byte[] custom = section.customMetadata().map(CustomMetadata::value).orElse(new byte[0]);
        out.writeInt(custom.length);
        out.write(custom);
        writeUuid(out, section.combinedSegmentId().orElse(Uuid.ZERO_UUID));
        out.writeLong(section.startFilePosition());
        out.writeLong(section.endFilePosition());
    }

    private static UploadPosition readPosition(DataInputStream in) throws IOException {
        String topic = in.readUTF();
        Uuid topicId = readUuid(in);
        TopicIdPartition id = new TopicIdPartition(topicId, in.readInt(), topic);
        long offset = in.readLong();
        boolean replicated = in.readBoolean();
        RemoteWalLogSegmentMetadata section = new RemoteWalLogSegmentMetadata(
                new RemoteLogSegmentId(id, readUuid(in)), in.readLong(), in.readLong(), in.readLong(), in.readInt(),
                in.readLong(), in.readLong(), in.readInt(), readEpochHistory(in), in.readLong(), readUuid(in),
                in.readInt(),
                readCustomMetadata(in), RemoteLogSegmentState.COPY_SEGMENT_FINISHED, Optional.of(readUuid(in)),
                in.readLong(), in.readLong());
        return new UploadPosition(section, offset, replicated);
    }

    private static NavigableMap<Integer, Long> readEpochHistory(DataInputStream in) throws IOException {
        NavigableMap<Integer, Long> epochHistory = new TreeMap<>();
        for (int left = in.readInt(); left > 0; left--) {
            epochHistory.put(in.readInt(), in.readLong());
        }
        return epochHistory;
    }

    private static Optional<CustomMetadata> readCustomMetadata(DataInputStream in) throws IOException {
        byte[] custom = in.readNBytes(in.readInt());
        return custom.length == 0 ? Optional.empty() : Optional.of(new CustomMetadata(custom));
    }

    private static void writeUuid(DataOutputStream out, Uuid id) throws IOException {
        out.writeLong(id.getMostSignificantBits());
        out.writeLong(id.getLeastSignificantBits());
    }

    private static Uuid readUuid(DataInputStream in) throws IOException {
        return new Uuid(in.readLong(), in.readLong());
    }
}
