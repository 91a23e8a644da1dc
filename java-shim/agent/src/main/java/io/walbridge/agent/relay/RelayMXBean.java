// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

/** The relay's metrics, registered as {@code walbridge:type=Relay}. */
public interface RelayMXBean {
    /** The value of remote.log.wal.storage.system.enable. */
    boolean isEnabled();

    /** Record bytes that the replica fetchers have read from the storage manager since the broker started. */
    long getFetchedBytes();

    /** Fetch responses whose pointers they could not read, so that the records were fetched again, inline. */
    long getFailedFetches();

    /** Client requests that were read while an earlier request of their connection was pending. */
    long getPipelinedRequests();
}
