// SPDX-License-Identifier: Apache-2.0

/**
 * The backup, which uploads the selected topics to a quorum of buckets.
 *
 * <p>{@link io.walbridge.agent.backup.UploadController} starts and stops the backup as the configuration changes. Each run
 * is a {@code BackupRun}, which combines these parts:
 *
 * <ul>
 *   <li>an engine of the package {@code upload}, with the {@code BackupPolicy};
 *   <li>the {@code UploadRegistry}, which keeps one {@code PartitionBackup} for each selected leader partition, whose
 *       {@code CopySeries} uploads what the cleaner has changed;
 *   <li>the package {@code checkpoint}, which lets the uploads resume after a restart;
 *   <li>the {@code PinReporter}, which computes the retention pins for the agent's report to the daemon.
 * </ul>
 *
 * <p>This package only observes the broker. Clients wait for it only through the {@link io.walbridge.agent.backup.WatermarkCap},
 * which the package {@code sync} implements.
 */
package io.walbridge.agent.backup;
