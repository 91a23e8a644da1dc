// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import java.nio.ByteBuffer;
import java.util.Random;
import java.util.zip.CRC32;
import java.util.zip.CRC32C;

/** Builds v2 record batches with realistic headers and arbitrary payloads. */
public final class Batches {
    static final int HEADER = 61;

    private Batches() {}

    public static byte[] batch(long baseOffset, int records, int leaderEpoch, long maxTimestamp, byte[] payload) {
        ByteBuffer batch = ByteBuffer.allocate(HEADER + payload.length);
        batch.putLong(baseOffset).putInt(HEADER + payload.length - 12).putInt(leaderEpoch).put((byte) 2)
                .putInt(0).putShort((short) 0).putInt(records - 1).putLong(maxTimestamp).putLong(maxTimestamp)
                .putLong(-1).putShort((short) -1).putInt(-1).putInt(records).put(payload);
        CRC32C crc = new CRC32C();
        crc.update(batch.array(), 21, batch.capacity() - 21);
        return batch.putInt(17, (int) crc.getValue()).array();
    }

    /** Returns a batch to which the cleaner has added a delete horizon. */
    public static byte[] withDeleteHorizon(byte[] original) {
        ByteBuffer batch = ByteBuffer.wrap(original.clone()).putShort(21, (short) 0x40);
        CRC32C crc = new CRC32C();
        crc.update(batch.array(), 21, batch.capacity() - 21);
        return batch.putInt(17, (int) crc.getValue()).array();
    }

    /** Returns a message of format v1, without a key or a value. */
    public static byte[] oldFormat(long offset) {
        ByteBuffer message = ByteBuffer.allocate(34);
        message.putLong(offset).putInt(22).putInt(0).put((byte) 1).put((byte) 0).putLong(0).putInt(-1).putInt(-1);
        CRC32 crc = new CRC32();
        crc.update(message.array(), 16, 18);
        return message.putInt(12, (int) crc.getValue()).array();
    }

    static byte[] random(Random random, long baseOffset, int leaderEpoch, int maxPayload) {
        byte[] payload = new byte[random.nextInt(maxPayload) + 1];
        random.nextBytes(payload);
        return batch(baseOffset, random.nextInt(5) + 1, leaderEpoch, random.nextInt(1_000_000), payload);
    }
}
