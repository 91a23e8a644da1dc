// SPDX-License-Identifier: Apache-2.0

/**
 * Lets the backup resume after a broker restart, instead of uploading every log again.
 *
 * <p>An {@code UploadPosition} records how far a partition has been uploaded. The {@code Checkpointer} writes all positions
 * to a {@code CheckpointFile} in each log directory, and loads them at the next start. An upload then resumes from its
 * position at once, as a {@code ResumePoint}, while the {@code CheckpointVerifier} compares that position with the backup and
 * the log. If they differ, the backup uploads the log from its start. A lost or stale checkpoint only causes duplicate
 * uploads.
 */
package io.walbridge.agent.checkpoint;
