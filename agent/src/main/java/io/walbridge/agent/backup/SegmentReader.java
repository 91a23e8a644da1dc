// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.backup;

import io.walbridge.agent.broker.LogSource;
import io.walbridge.agent.broker.RecordBatches;
import io.walbridge.agent.broker.SegmentFile;
import org.apache.kafka.common.errors.NotLeaderOrFollowerException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;

/**
 * Reads a range of offsets from one open segment file, and fills each gap with empty batches. Every read of an offset returns the same
 * batch, so a retry cannot conflict with an upload whose outcome is unknown. Thread-safe.
 *
 * <p>A read ends before damage that hides where the next batch is, and returns nothing from there on. So no lost batch passes for a gap.
 */
final class SegmentReader implements LogSource {
    private static final int BUFFER_BYTES = 64 << 10;

    private static final Logger LOG = LoggerFactory.getLogger(SegmentReader.class);

    private final SegmentFile file;
    private final long end;
    private final NavigableMap<Integer, Long> epochHistory;
    /** Maps the offsets at which reads have ended to the position of the next batch in the file. */
    private final NavigableMap<Long, Integer> positions = new TreeMap<>();

    /** The first two fields of a batch, or of a message in an old format. The size includes them. */
    private record Prefix(long offset, long size) {}

    /**
     * Reads the offsets in [start, end).
     *
     * @param epochHistory must have a leader epoch for each of them
     */
    SegmentReader(SegmentFile file, long start, long end, NavigableMap<Integer, Long> epochHistory) {
        this.file = file;
        this.end = end;
        this.epochHistory = epochHistory;
        positions.put(start, 0);
    }

    int fileBytes() {
        return file.size();
    }

    @Override
    public synchronized ByteBuffer read(long offset, int maxBytes) throws IOException {
        if (!file.channel().isOpen()) {
            throw new NotLeaderOrFollowerException("The copy has ended");
        }
        Map.Entry<Long, Integer> known = positions.floorEntry(offset);
        long next = known.getKey();
        int position = known.getValue();
        var in = new DataInputStream(new BufferedInputStream(Channels.newInputStream(file.channel().position(position)), BUFFER_BYTES));
        var out = new ByteArrayOutputStream();
        Prefix prefix = readPrefix(in, position);
        while (next < end) {
            if (position == file.size()) {
                next = fill(out, next, end, offset);
                break;
            }
            if (prefix.size() < RecordBatches.MIN_ENTRY_SIZE || prefix.size() > file.size() - position) {
                break;
            }
            ByteBuffer entry = readEntry(in, prefix);
            long lastOffset = RecordBatches.lastOffsetOfEntry(entry);
            prefix = readPrefix(in, position + entry.capacity());
            // No checksum covers a base offset, so only its neighbours can confirm it.
            if (lastOffset < file.baseOffset() || lastOffset >= prefix.offset()) {
                break;
            }
            if (RecordBatches.isV2(entry)) {
                next = fill(out, next, Math.min(end, entry.getLong(0)), offset);
            }
            if (next >= end || (out.size() > 0 && (long) out.size() + entry.capacity() > maxBytes)) {
                break;
            }
            if (lastOffset >= offset) {
                out.writeBytes(entry.array());
            }
            next = Math.max(next, lastOffset + 1);
            position += entry.capacity();
        }
        positions.put(next, position);
        return ByteBuffer.wrap(out.toByteArray());
    }

    /** At the end of the file, it returns the log end offset and no size. */
    private Prefix readPrefix(DataInputStream in, int position) throws IOException {
        if (file.size() - position < RecordBatches.LOG_OVERHEAD) {
            return new Prefix(file.logEndOffset(), 0);
        }
        return new Prefix(in.readLong(), (long) in.readInt() + RecordBatches.LOG_OVERHEAD);
    }

    private static ByteBuffer readEntry(DataInputStream in, Prefix prefix) throws IOException {
        int length = (int) prefix.size() - RecordBatches.LOG_OVERHEAD;
        ByteBuffer entry = ByteBuffer.allocate((int) prefix.size()).putLong(prefix.offset()).putInt(length);
        in.readFully(entry.array(), RecordBatches.LOG_OVERHEAD, length);
        return entry.rewind();
    }

    /** Writes the empty batches for the gap [from, to), except those that precede an offset. Returns the offset after the gap. */
    private long fill(ByteArrayOutputStream out, long from, long to, long firstWanted) {
        long next = from;
        while (next < to) {
            int epoch = RecordBatches.epochOf(next, epochHistory);
            Map.Entry<Integer, Long> nextEpoch = epochHistory.higherEntry(epoch);
            long batchEnd = Math.min(Math.min(to, next + Integer.MAX_VALUE), nextEpoch == null ? to : nextEpoch.getValue());
            if (batchEnd > firstWanted) {
                out.writeBytes(RecordBatches.empty(next, batchEnd - 1, epoch));
            }
            next = batchEnd;
        }
        return next;
    }

    /** Closes the file. Later reads fail. */
    synchronized void close() {
        try {
            file.channel().close();
        } catch (IOException e) {
            LOG.debug("Cannot close a segment file", e); // The descriptor is released all the same.
        }
    }
}
