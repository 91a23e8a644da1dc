// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

import java.util.List;

/** A durable section and the metadata for fetching it. */
record StoredSection(WalSection section, List<Integer> readers, RemoteWalLogSegmentMetadata metadata) {}
