// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.TopicPartition;

/**
 * Identifies one consumer of one partition. Each of these pairs has its own backoff.
 *
 * @param connection the id of the consumer's connection to this broker
 */
record ConsumerPartition(String connection, TopicPartition partition) {}
