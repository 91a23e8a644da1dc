// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.upload;

import org.apache.kafka.server.log.remote.storage.RemoteWalLogSegmentMetadata;

/** A durable section and the metadata for fetching it. */
record StoredSection(WalSection section, RemoteWalLogSegmentMetadata metadata) {}
