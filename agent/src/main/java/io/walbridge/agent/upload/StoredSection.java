// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.util.List;

/**
 * A section that the storage manager has stored.
 *
 * @param readers see {@link SectionUploader.Entry}
 * @param metadata the argument with which the storage manager can fetch the section
 */
public record StoredSection(PendingSection section, List<Integer> readers, RemoteWalLogSegmentMetadata metadata) {}
