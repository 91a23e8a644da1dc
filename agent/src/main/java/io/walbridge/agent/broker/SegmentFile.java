// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import java.nio.channels.SeekableByteChannel;

/**
 * The open file of a log segment. Its content stays readable after Kafka's cleaner has replaced the segment, and takes disk space until
 * the channel is closed. Kafka does not share the channel.
 *
 * @param size the bytes of complete batches at the start of the file
 * @param logEndOffset exceeds the offsets of all of those batches, except one that was being appended
 */
public record SegmentFile(SeekableByteChannel channel, long baseOffset, int size, long logEndOffset) {}
