// SPDX-License-Identifier: Apache-2.0
/**
 * Backs up the offsets of consumer groups and share groups (ADR 28). The agent keeps no copy of them: it asks the broker's own group
 * coordinator, and the daemon stores the answers as a <em>snapshot</em>.
 *
 * <p>A snapshot <em>covers</em> some partitions of __consumer_offsets and some topics. It has all offsets of those partitions' groups for
 * those topics. Whatever the agent cannot confirm is left uncovered, and a recovery then knows that it lacks those groups.
 *
 * <p>GroupScanner decides when to scan, GroupScan decides what a scan covers, and SnapshotWriter divides
 * the answers into parts. Only {@link io.walbridge.agent.groups.KafkaGroupCoordinator} calls Kafka's coordinator.
 */
package io.walbridge.agent.groups;
