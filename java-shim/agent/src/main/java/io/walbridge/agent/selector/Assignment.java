// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.selector;

import org.apache.kafka.common.TopicPartition;

/** One consumer's reading of one partition, over its connection to this broker. */
record Assignment(String connection, TopicPartition partition) {}
